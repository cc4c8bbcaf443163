import { expect } from 'chai';
import { chmod, rm, writeFile } from 'node:fs/promises';
import { createServer, type Server } from 'node:net';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { encodeKvRequest, type Answer } from '../../../clients/typescript/index.js';
import { INITIAL_WINDOW } from '../../../src/driver/app-capacity.js';
import { freePorts, LOOPBACK } from '../../support/cluster-ports.js';
import { useClusters } from '../../support/cluster-hooks.js';
import type { Cluster, TestNode } from '../../support/cluster.js';
import { withToken, withTokenInFirst } from '../../support/keyed.js';
import { eventually, gone, PROJECT, type Program } from '../../support/process.js';
import { errorCode } from '../../support/process-wire.js';
import { useTempDirectory } from '../../support/temp-directory.js';
import { STABLE_LEADER_FLAGS } from './network/support.js';
import { History } from './support/history.js';
import { checkedTitle } from './support/porcupine.js';
import {
  executedIn,
  expectInLog,
  expectConsistent,
  load,
  SHORT_TIMEOUTS,
  sameLog,
  type Acknowledged,
} from './support/load.js';
import { deep, FAULTS_TIMEOUT_MS, itSlow } from '../../support/depth.js';
import { itSlowUnless, lacksPrograms } from '../../support/skipping.js';
import { descriptors, residentBytes } from './support/watch.js';

/** Large values, which accumulate for a slow reader. */
const LARGE_LENGTH = 60_000;
const LARGE_REQUESTS = deep(200, 12_000);

/** Concurrent requests, below the limit per connection. */
const MAX_IN_FLIGHT = 100;

/** Sessions that each send that many requests. The total must stay below the limit of waiting requests. */
const SESSIONS = deep(3, 20);

/** A node caches at least this many responses of that size. */
const KEPT_ANSWERS = 250;

/** Queries for a large value. Together, their responses far exceed the buffer limit. */
const QUERIES = 120;

/** The buffer limit per reader. */
const MAX_BUFFERED_BYTES = 1_000_000;

/**
 * Allows for the disk backlog, cached values and responses, and uncollected garbage. The deep run sends several times
 * as much.
 */
const MAX_GROWTH_BYTES = deep(160, 400) * 1024 * 1024;

/** How long the application reads one byte per second. */
const SLOW_MS = deep(3_000, 60_000);

/** The number of aborted connections. */
const BREAKS = deep(200, 5_000);

/** The number of leader changes. */
const CHANGES = deep(8, 500);
const SHORT_LEADER_TIMEOUT = ['--heartbeat-ms', '20', '--leader-timeout-ms', '60'];

const MAX_MORE_DESCRIPTORS = 8;

function put(key: string, value: string): string {
  return encodeKvRequest({ op: 'put', key, value });
}

/** Starts a client that sends `opening` and then reads one byte per second. */
function slowReader(all: Cluster, { address, port }: TestNode, opening: readonly object[]): Program {
  const script = 'exec 3<>"/dev/tcp/$1/$2"; printf "%s\\n" "$3" >&3; while sleep 1; do read -rN1 -u3 _; done';
  return all.run('slow reader', [
    ...['bash', '-c', script, 'slow-reader', address, port],
    withTokenInFirst(opening)
      .map((message) => JSON.stringify(message))
      .join('\n'),
  ]);
}

/** Writes an application that reads one byte per second, or runs `kvapp` if the file `quick` exists. */
async function slowApp(directory: string): Promise<{ command: string; quick: string }> {
  const [command, quick] = [join(directory, 'slow-app'), join(directory, 'quick')];
  const lines = [
    '#!/usr/bin/env bash',
    `[ -e '${quick}' ] && exec '${process.execPath}' '${PROJECT}dist/clients/typescript/kvapp.js' "$@"`,
    'exec 3<>"/dev/tcp/$PAXOS_ADDR/$PAXOS_PORT"',
    `printf '{"type":11}\\n{"type":13}\\n' >&3`,
    'while sleep 1; do read -rN1 -u3 _; done',
  ];
  await writeFile(command, `${lines.join('\n')}\n`);
  await chmod(command, 0o755);
  return { command, quick };
}

/** Starts a server that redirects every request to the port `to`. */
async function redirector(port: number, to: number): Promise<Server> {
  const server = createServer((socket) => {
    socket.on('error', () => undefined);
    const answer = { type: 9, leaderaddress: LOOPBACK, leaderport: String(to) };
    socket.on('data', () => socket.write(`${JSON.stringify(answer)}\n`));
  });
  await new Promise<void>((resolve) => server.listen(port, LOOPBACK, resolve));
  return server;
}

/** The pid of the application at `node`, once it is connected. */
async function appPid(node: TestNode, but = 0): Promise<number> {
  const { app } = await node.until(
    'an application',
    (status) => status.app.state === 'connected' && 'pid' in status.app && status.app.pid !== but,
  );
  return 'pid' in app ? (app.pid ?? 0) : 0;
}

describe(checkedTitle('faults: clients and applications'), function () {
  this.timeout(FAULTS_TIMEOUT_MS);
  const cluster = useClusters();
  const itSlowWithBash = itSlowUnless(lacksPrograms('bash'));
  const directory = useTempDirectory();

  itSlowWithBash(
    'row 27: memory stays bounded when a client and a log subscriber read one byte per second',
    async () => {
      const flags = [...STABLE_LEADER_FLAGS, '--max-buffered-bytes', String(MAX_BUFFERED_BYTES)];
      const all = await cluster({ nodes: 3, app: 'kvapp', flags });
      const work = load(all);
      const leader = await all.leader();
      const client = all.client({ timeout_ms: FAULTS_TIMEOUT_MS });
      const { entry } = await client.request(put('large', 'x'.repeat(LARGE_LENGTH)));
      const before = residentBytes(leader);
      slowReader(all, leader, [{ type: 13, request: { noset: true } }]);
      const query = { type: 7, request: { noset: true, entry } };
      slowReader(
        all,
        leader,
        Array.from({ length: QUERIES }, () => query),
      );
      await leader.process.logged('slow-reader');
      for (let i = 0; i < LARGE_REQUESTS; i += MAX_IN_FLIGHT) {
        const batch = Array.from({ length: MAX_IN_FLIGHT }, (_, k) =>
          client.request(put('large', `${i + k}${'x'.repeat(LARGE_LENGTH)}`)),
        );
        await Promise.all(batch);
      }
      await work.more(100);
      expect(residentBytes(leader) - before, 'growth in bytes').to.be.below(MAX_GROWTH_BYTES);
      await expectConsistent(all, work);
    },
  );

  itSlowWithBash(
    'row 27: memory stays bounded and queries are served when the application reads one byte per second',
    async () => {
      const { command, quick } = await slowApp(directory());
      await writeFile(quick, '');
      // A node stops an application that has not responded within the request timeout.
      const flags = [...STABLE_LEADER_FLAGS, '--request-timeout-ms', String(FAULTS_TIMEOUT_MS)];
      const all = await cluster({ nodes: 3, app: command, flags });
      const work = load(all);
      await work.more(50);
      const leader = await all.leader();
      const first = await appPid(leader);
      await rm(quick);
      process.kill(first, 'SIGKILL');
      const second = await appPid(leader, first);
      const before = {
        chosen: (await leader.until('its status', () => true)).entries.chosen,
        bytes: residentBytes(leader),
      };
      const sessions = await Promise.all(Array.from({ length: SESSIONS }, () => all.session()));
      for (const { raw, id } of sessions) {
        for (let no = 1; no <= MAX_IN_FLIGHT; no++) {
          raw.request(no, put(`${id}/${no}`, 'x'.repeat(LARGE_LENGTH)));
        }
      }
      // One window of requests is chosen, and the rest wait. Queries do not need the application.
      const total = SESSIONS * MAX_IN_FLIGHT;
      const { entries } = await leader.until(
        'the commit of some requests',
        (status) => status.entries.chosen >= before.chosen + INITIAL_WINDOW / 2,
        FAULTS_TIMEOUT_MS,
      );
      expect(entries.applied! - before.chosen, 'entries in socket buffers').to.be.below(total / 2);
      await pause(SLOW_MS);
      await all.settled();
      const last = await Promise.all(
        all.nodes.map(({ name }) => all.client({ servers: name }).query(entries.chosen - 1)),
      );
      for (const { value } of last) expect(value).to.equal(last[0]!.value).and.not.equal('');
      expect(residentBytes(leader) - before.bytes, 'growth in bytes').to.be.below(MAX_GROWTH_BYTES);
      await writeFile(quick, '');
      process.kill(second, 'SIGKILL');
      await gone(second);
      await work.more(50);
      let answered = 0;
      for (const { id } of sessions) {
        const { raw } = await all.session(id);
        for (let no = 1; no <= MAX_IN_FLIGHT; no++) {
          raw.request(no, put(`${id}/${no}`, 'x'.repeat(LARGE_LENGTH)));
        }
        for (const answer of await raw.take(MAX_IN_FLIGHT)) {
          // The oldest responses have been evicted, so the node only reports that those requests were executed.
          if (errorCode(answer) === 'answer-forgotten') continue;
          expect([answer.type, answer.value?.includes('xxx')]).to.eql([8, true]);
          answered++;
        }
      }
      expect(answered, 'cached responses').to.be.at.least(Math.min(total, KEPT_ANSWERS));
      const log = await expectConsistent(all, work);
      expect([...executedIn(log).values()].filter(({ value }) => value.includes('xxx'))).to.have.length(
        total,
      );
    },
  );

  itSlow(
    `row 28: ${BREAKS} connections that are reset, closed or half-closed during a request leak no descriptors`,
    async () => {
      const all = await cluster({ nodes: 3, app: 'kvapp' });
      const work = load(all);
      await work.more(50);
      const leader = await all.leader();
      const open = descriptors(leader);
      let answered = 0;
      for (let i = 0; i < BREAKS; i++) {
        const lines = [
          withToken('{"type":11}'),
          JSON.stringify({ type: 7, request: { no: 1, value: put('broken', `${i}`) } }),
        ];
        const text = lines.join('\n');
        const cut = Math.floor((i * (text.length + 1)) / BREAKS);
        const raw = await all.connect(leader);
        raw.write(text.slice(0, cut));
        if (i % 3 === 0) raw.socket.resetAndDestroy();
        else if (i % 3 === 1) raw.close();
        else {
          raw.socket.end();
          await raw.ended();
          const expected = [...(cut >= lines[0]!.length ? [10] : []), ...(cut >= text.length ? [8] : [])];
          expect(raw.all.map(({ type }) => type).filter((type) => type !== 16)).to.eql(expected);
          answered += expected.length;
        }
      }
      expect(answered).to.be.above(0);
      await leader.until(
        'the release of the descriptors',
        () => descriptors(leader) <= open + MAX_MORE_DESCRIPTORS,
      );
      await work.more(50);
      await expectConsistent(all, work);
    },
  );

  itSlow(
    `row 61: no acknowledged write is lost when each new leader is paused immediately, ${CHANGES} times`,
    async () => {
      const all = await cluster({ nodes: 3, flags: SHORT_LEADER_TIMEOUT });
      const history = new History();
      const acknowledged: Acknowledged[] = [];
      let going = true;
      const runClient = async (number: number): Promise<void> => {
        const client = all.client(SHORT_TIMEOUTS);
        for (let i = 0; going; i++) {
          const [value, call] = [put(`${number}`, `${number}.${i}`), history.now()];
          const answer: Answer = await client.request(value, { timeout_ms: FAULTS_TIMEOUT_MS });
          expect(answer.value).to.equal(value);
          acknowledged.push({ value, answer, call, return: history.now() });
          await pause(1);
        }
      };
      const clients = Promise.all(Array.from({ length: 6 }, (_, number) => runClient(number)));
      let stopped: TestNode | undefined;
      const leaders = new Set<string>();
      for (let change = 0; change < CHANGES; change++) {
        const others = all.nodes.filter((node) => node !== stopped);
        const leader = await eventually('a leader', async () => {
          for (const node of others) if ((await node.status())?.role === 'leader') return node;
          return undefined;
        });
        stopped?.process.signal('SIGCONT');
        leader.process.signal('SIGSTOP');
        leaders.add(leader.name);
        stopped = leader;
      }
      stopped?.process.signal('SIGCONT');
      going = false;
      await clients;
      expect(leaders.size).to.be.above(1);
      expectInLog(await sameLog(all), acknowledged);
    },
  );

  itSlow(
    'row 61: a client finds the leader despite circular redirects and redirects to a dead node',
    async () => {
      const all = await cluster({ nodes: 3, app: 'kvapp' });
      const work = load(all);
      const [one, two] = await freePorts(2);
      const circle = [await redirector(one!, two!), await redirector(two!, one!)];
      try {
        const { leader, follower } = await all.roles();
        const lost = all.client({ ...SHORT_TIMEOUTS, servers: [`${LOOPBACK}:${one!}`, follower.name] });
        await lost.request(put('asked in a circle', 'once'));
        // One server redirects in a circle, and the other initially redirects to the dead leader.
        await leader.kill();
        const led = all.client({ ...SHORT_TIMEOUTS, servers: [`${LOOPBACK}:${two!}`, follower.name] });
        await led.request(put('asked of the dead', 'once'));
        await leader.start();
        await work.more(50);
        await expectConsistent(all, work);
      } finally {
        for (const server of circle) server.close();
      }
    },
  );
});
