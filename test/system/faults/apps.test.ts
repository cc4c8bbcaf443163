import { expect } from 'chai';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { AgentStatus } from '../../../src/server/monitoring/status.js';
import type { Cluster, LogEntry, TestNode } from '../../support/cluster.js';
import { useClusters } from '../../support/cluster-hooks.js';
import { eventually, gone, PROJECT, type Program } from '../../support/process.js';
import { errorCode, type RawClient } from '../../support/process-wire.js';
import { seededRandom, SEED } from './support/random.js';
import { LogCollector } from './support/expected-responses.js';
import { expectLinearizable } from './support/history.js';
import { checkedTitle } from './support/porcupine.js';
import { expectAlive, expectConsistent, expectInLog, mixedTimeouts, load } from './support/load.js';
import { deep, FAULTS_TIMEOUT_MS, itSlow } from '../../support/depth.js';

/** Acknowledged requests between two faults. */
const BETWEEN = 30;

/** The number of application kills. The restart delay grows with each consecutive one. */
const APP_KILLS = deep(3, 60);
const HANGS = deep(2, 40);
const ODD_KILLS = deep(2, 40);

/** The number of leaders stopped by a Done message. */
const DONES = deep(2, 60);

/** The number of leaders deposed while their application has unanswered entries. */
const LOSSES = deep(2, 40);

/** The number of forged responses, sent in runs of consecutive entries. */
const FORGERIES = deep(600, 40_000);
const FORGED_AHEAD = 4;

/** After this timeout, a node reports a hung application and makes clients retry. */
const SHORT_REQUEST_TIMEOUT = ['--request-timeout-ms', '500'];

const KVAPP = [process.execPath, `${PROJECT}dist/clients/typescript/kvapp.js`];
const PRINTAPP = [process.execPath, `${PROJECT}dist/clients/typescript/printapp.js`];
const ODD_KVAPP = [process.execPath, `${PROJECT}dist/test/system/faults/support/odd-kvapp.js`];

/** The log codes for invalid application responses. */
const INVALID_RESPONSE_CODES = ['app-refused', 'app-twice', 'app-never-sent', 'app-out-of-order'];

/** A leader and the pid of its connected application. */
interface Working {
  readonly leader: TestNode;
  readonly pid: number;
}

/** Expects that every node has the entries of `log` after its newest snapshot, which no compaction removes. */
async function expectSuffixes(all: Cluster, log: readonly LogEntry[]): Promise<void> {
  for (const node of all.running) {
    const first = (await node.status())?.snapshots?.kept.at(-1)?.entry ?? 0;
    expect(first, `the newest snapshot of ${node.name}`).to.be.below(log.length);
    expect(await all.log(node, log.length, first), node.name).to.eql(log.slice(first));
  }
}

/** Waits for a leader with a connected application whose pid is not in `seen`. */
function working(all: Cluster, seen: ReadonlySet<number> = new Set()): Promise<Working> {
  let last: unknown;
  const poll = async (): Promise<Working | undefined> => {
    const leader = await all.leader();
    const status = await leader.status();
    last = [status?.role, status?.app];
    const pid = status?.app.state === 'connected' && 'pid' in status.app ? status.app.pid : undefined;
    const is_new = pid !== undefined && !seen.has(pid);
    return is_new && status?.role === 'leader' ? { leader, pid } : undefined;
  };
  return eventually('a leader with an application', poll, { timeout_ms: 60_000, seen: () => last });
}

/** Signals an application, which its node may already have stopped. */
function signal(pid: number, name: NodeJS.Signals): void {
  try {
    process.kill(pid, name);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error;
  }
}

/** Waits until `test` holds. Returns false if the node has lost its leadership or this application. */
async function whileLeading(
  { leader, pid }: Working,
  description: string,
  test: (status: AgentStatus) => boolean,
): Promise<boolean> {
  const { role, app } = await leader.until(
    description,
    (status) => test(status) || status.role !== 'leader' || !('pid' in status.app) || status.app.pid !== pid,
  );
  return role === 'leader' && 'pid' in app && app.pid === pid;
}

/** Sends application responses on a connection that is not the application's. */
class Forger {
  #sent = 0;
  readonly #raw: RawClient;

  constructor(raw: RawClient) {
    this.#raw = raw;
  }

  /** Forges responses to this entry and the next few. */
  forge(entry: number): void {
    for (let ahead = 0; ahead < FORGED_AHEAD; ahead++) {
      this.#raw.send({ type: 14, request: {}, entry: entry + ahead, value: '{"ok":true,"value":"forged"}' });
      this.#sent++;
    }
  }

  async expectRefused(): Promise<void> {
    const refused = (): number => this.#raw.all.filter((line) => errorCode(line) === 'not-allowed').length;
    await this.#raw.until('every refusal', () => refused() >= this.#sent);
    expect(refused()).to.equal(this.#sent);
  }
}

describe(checkedTitle('faults: applications'), function () {
  this.timeout(FAULTS_TIMEOUT_MS);
  const cluster = useClusters();

  itSlow(
    `row 62: history stays consistent when the leader's application is killed ${APP_KILLS} times under load`,
    async () => {
      const all = await cluster({ nodes: 3, app: 'kvapp' });
      const work = load(all);
      const killed = new Set<number>();
      for (let kill = 0; kill < APP_KILLS; kill++) {
        const { pid } = await working(all, killed);
        await work.more(BETWEEN);
        signal(pid, 'SIGKILL');
        killed.add(pid);
      }
      await work.more(BETWEEN);
      await expectConsistent(all, work);
    },
  );

  itSlow(
    `row 62: history stays consistent when the application hangs ${HANGS} times and clients retry`,
    async () => {
      const all = await cluster({ nodes: 3, app: 'kvapp', flags: SHORT_REQUEST_TIMEOUT });
      const work = load(all);
      for (let hangs = 0; hangs < HANGS;) {
        await work.more(BETWEEN);
        const one = await working(all);
        const reports = (): number => one.leader.process.log('app-hanging').length;
        const before = reports();
        signal(one.pid, 'SIGSTOP');
        // Check the log, because the node transfers leadership faster than its status can be polled.
        await whileLeading(one, 'a hanging application', () => reports() > before);
        signal(one.pid, 'SIGCONT');
        if (reports() > before) hangs++;
      }
      await work.more(BETWEEN);
      await expectConsistent(all, work);
    },
  );

  itSlow(
    'row 62: duplicate, reordered, unsolicited and malformed application responses are logged and do not reach clients',
    async () => {
      const app = [...ODD_KVAPP, String(SEED), 'runs', 'healthy'].map((word) => `'${word}'`).join(' ');
      const all = await cluster({ nodes: 3, app });
      seededRandom(all);
      const work = load(all);
      const killed = new Set<number>();
      // Each run of the application replays the whole log in large batches, sometimes at another leader.
      for (let kill = 0; kill < ODD_KILLS; kill++) {
        await work.more(BETWEEN);
        const { leader, pid } = await working(all, killed);
        killed.add(pid);
        if (kill % 2 === 0) signal(pid, 'SIGKILL');
        else {
          await leader.kill();
          await work.more(BETWEEN);
          await leader.start();
        }
      }
      await work.more(BETWEEN);
      for (const code of INVALID_RESPONSE_CODES) {
        await eventually(`a node that logs ${code}`, () =>
          all.nodes.some(({ incarnations }) =>
            incarnations.some((incarnation) => incarnation.log(code).length > 0),
          )
            ? true
            : undefined,
        );
      }
      // Make the application healthy, so that all keys can be read.
      await writeFile(join(all.directory, 'healthy'), '');
      await expectConsistent(all, work);
    },
  );

  itSlow(
    'row 62: when two applications register at each node, only the first responds, also after a failover',
    async () => {
      const all = await cluster({ nodes: 3 });
      const register = (node: TestNode, name: string, command: readonly string[]): Program =>
        all.run(name, command, { PAXOS_ADDR: node.address, PAXOS_PORT: node.port });
      for (const node of all.nodes) {
        register(node, 'first application', KVAPP);
        await node.until('the first application', ({ app }) => app.state === 'connected');
      }
      const seconds = all.nodes.map((node) => register(node, 'second application', PRINTAPP));
      const work = load(all);
      await work.more(BETWEEN);
      for (const second of seconds) await second.until('the log', () => second.stdout !== '' || undefined);
      await (await all.leader()).kill();
      await work.more(BETWEEN);
      // The second applications only follow the log, so stopping them has no effect.
      for (const second of seconds) await second.end();
      await work.more(BETWEEN);
      await expectConsistent(all, work);
    },
  );

  itSlow(
    `row 63: ${FORGERIES} forged responses from log subscribers and ordinary clients are rejected`,
    async () => {
      const all = await cluster({ nodes: 3, app: 'kvapp' });
      const work = load(all);
      await work.more(BETWEEN);
      const forgers: Forger[] = [];
      for (const node of all.nodes) {
        const [follower, client] = [await all.connect(node), await all.connect(node)];
        follower.send({ type: 13 });
        forgers.push(new Forger(follower), new Forger(client));
      }
      for (let sent = 0; sent < FORGERIES; sent += forgers.length * FORGED_AHEAD) {
        const { answer } = work.acknowledged.at(-1)!;
        for (const forger of forgers) forger.forge(answer.entry);
        await work.more(1);
      }
      for (const forger of forgers) await forger.expectRefused();
      await expectConsistent(all, work);
    },
  );

  itSlow(
    `row 63: Done from a client stops the leader cleanly under load and another node takes over, ${DONES} times`,
    async () => {
      const all = await cluster({ nodes: 3, app: 'kvapp' });
      // Each stop saves a snapshot, so the nodes compact their logs.
      const collector = new LogCollector(all);
      const work = load(all);
      for (let done = 0; done < DONES; done++) {
        await work.more(BETWEEN);
        const { leader, pid } = await working(all);
        const raw = await all.connect(leader);
        raw.send({ type: 15 });
        expect(await leader.process.over('its exit')).to.eql({ code: 0, signal: null });
        await gone(pid);
        await work.more(BETWEEN);
        await leader.start();
      }
      await work.more(BETWEEN);
      await expectAlive(all);
      await work.stop();
      await work.readAll();
      const log = await collector.finish();
      await expectSuffixes(all, log);
      expectInLog(log, work.acknowledged, work.refused);
      await expectLinearizable(work.history);
    },
  );

  itSlow(
    `row 64: pending requests are executed once when a leader with a busy application is deposed, ${LOSSES} times`,
    async () => {
      const all = await cluster({ nodes: 3, app: 'kvapp' });
      // Use only puts: reads do not count as unanswered, so the wait below would never end if all clients were reading.
      const work = load(all, { ...mixedTimeouts(all), put_share: 1 });
      for (let losses = 0; losses < LOSSES;) {
        await work.more(BETWEEN);
        const one = await working(all);
        const { leader, pid } = one;
        signal(pid, 'SIGSTOP');
        const atWork = await whileLeading(
          one,
          'an application with unanswered entries',
          ({ app }) => 'unanswered' in app && app.unanswered > 0,
        );
        leader.process.signal('SIGSTOP');
        await all.leader(all.nodes.filter((node) => node !== leader));
        await work.more(BETWEEN);
        leader.process.signal('SIGCONT');
        // The node kills its application even though it is paused.
        await gone(pid);
        if (atWork) losses++;
      }
      await work.more(BETWEEN);
      await expectConsistent(all, work);
    },
  );
});
