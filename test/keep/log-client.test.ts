import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { Client } from '../../clients/typescript/index.js';
import { createAgent, formatAddress, initialise, type Agent } from '../../src/index.js';
import { LogClient } from '../../src/keep/primary/log-client.js';
import { MAX_CHUNKS_IN_FLIGHT } from '../../src/keep/common/log-entries.js';
import { beginRotation, finishRotation, makeKeyFile } from '../../src/keys/key-file.js';
import type { ReplicationPeers } from '../../src/cluster/members/replication-peers.js';
import { itIfEvery } from '../faults/support/mode.js';
import { freePorts } from '../support/cluster-ports.js';
import { eventually } from '../support/process.js';

const keepersOf = ({ keepers: replication }: Agent): ReplicationPeers =>
  replication ?? expect.fail('it has not started');

/** Without an application each value is its own answer. */
describe("keep, a node's line to the log", () => {
  let folder = '';
  let agents: Agent[] = [];
  let own: Agent;
  let line: LogClient;
  let sessions: number[] = [];

  beforeEach(async () => {
    folder = await mkdtemp(join(tmpdir(), 'paxosd-line-'));
    const all = (await freePorts(3)).map((port) => ({ address: '127.0.0.1', port: String(port) }));
    for (const self of all) await initialise(join(folder, self.port), { self, agents: all });
    agents = all.map(({ port }) => createAgent({ data_dir: join(folder, port) }));
    await Promise.all(agents.map((agent) => agent.start()));
    own = await leader();
    sessions = [];
    line = await LogClient.open(keepersOf(own), (session) => sessions.push(session));
    await eventually('a session', () => sessions[0]);
  });

  afterEach(async () => {
    line.close();
    await Promise.all(agents.map((agent) => agent.stop()));
    await rm(folder, { recursive: true, force: true });
  });

  const leader = (): Promise<Agent> =>
    eventually('a leader', () => agents.find(({ status }) => status.role === 'leader' && status.ready));

  /** Asks again as a holder does, until there is an answer. */
  const answerTo = (text: string): Promise<string> => eventually('an answer', () => line.request(text));

  /** Resolves when no request of the line passes a socket. */
  async function becomesOwn(): Promise<void> {
    let count = 0;
    await eventually('a line within the node', async () => {
      const text = `probe ${count++}`;
      expect(await answerTo(text)).to.equal(text);
      return own.status.clients.connections === 0 ? true : undefined;
    });
  }

  async function handLeadTo(to: Agent): Promise<void> {
    await eventually('another leader', async () => {
      const from = await leader();
      if (from !== to) await keepersOf(from).handLeadTo(keepersOf(to).self);
      return from === to ? true : undefined;
    });
  }

  it('passes no socket while its node leads, and keeps its session and its numbers when the lead comes and goes', async () => {
    await becomesOwn();
    for (const [i, other] of agents.filter((agent) => agent !== own).entries()) {
      const texts = Array.from({ length: MAX_CHUNKS_IN_FLIGHT }, (_, k) => `${i} ${k} `.repeat(20_000));
      const answers = Promise.all(texts.map(answerTo));
      await handLeadTo(other);
      expect(await answers).to.deep.equal(texts);
      expect(await answerTo(`away ${i}`)).to.equal(`away ${i}`);
      await handLeadTo(own);
      await becomesOwn();
      expect(await line.read(`read ${i}`)).to.equal(`read ${i}`);
    }
    expect(sessions).to.have.length(1);
  });

  it('goes on when somebody has taken its session over', async () => {
    await becomesOwn();
    const session = { id: sessions[0] ?? 0, no: 1 };
    const other = new Client({ servers: formatAddress(own.address), session });
    await other.request('in its name').finally(() => other.close());
    expect(await answerTo('mine again')).to.equal('mine again');
    await becomesOwn();
  });

  it('leaves nobody waiting when it is closed', async () => {
    await becomesOwn();
    const asked = line.request('under way');
    line.close();
    expect([await asked, await line.request('too late')]).to.deep.equal([undefined, undefined]);
  });
});

describe("keep, a node's line to the log of a cluster with a key", () => {
  let folder = '';
  let agent: Agent;
  let line: LogClient;
  let session = 0;
  const key = (): string => join(folder, 'cluster.key');

  beforeEach(async () => {
    folder = await mkdtemp(join(tmpdir(), 'paxosd-line-'));
    const self = { address: '127.0.0.1', port: String((await freePorts(1))[0]) };
    await initialise(join(folder, 'node'), { self, agents: [self] });
    await makeKeyFile(key());
    agent = createAgent({ data_dir: join(folder, 'node'), key: key() });
    await agent.start();
    line = await LogClient.open(keepersOf(agent), (id) => (session = id));
    await eventually('an answer', () => line.request('first'));
  });

  afterEach(async () => {
    line.close();
    await agent.stop();
    await rm(folder, { recursive: true, force: true });
  });

  /** Has the line need its client file: it connects anew when somebody else has spoken in its session. */
  async function expectToConnectAgain(): Promise<void> {
    const other = keepersOf(agent).ownClient({ id: session, no: 1_000 });
    await other.ask('in its name', false);
    other.close();
    expect(await eventually('an answer', () => line.request('again'))).to.equal('again');
  }

  it('goes on when its client file is gone', async () => {
    await rm(await keepersOf(agent).credentials());
    await expectToConnectAgain();
  });

  // A node looks at its key file every ten seconds.
  itIfEvery('goes on when the key was exchanged', async () => {
    const path = await keepersOf(agent).credentials();
    const hasEnded = (): Promise<true | undefined> => {
      const client = new Client({
        servers: formatAddress(agent.address),
        credentials: path,
        timeout_ms: 500,
      });
      return client
        .query(0)
        .then(
          () => undefined,
          () => true as const,
        )
        .finally(() => client.close());
    };
    const before = agent.status.security?.key;
    await beginRotation(key());
    await eventually('the new key', () => (agent.status.security?.key === before ? undefined : true));
    await finishRotation(key());
    await eventually('the end of the old key', hasEnded);
    await expectToConnectAgain();
  });
});
