import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'chai';
import { Client } from '../../../clients/typescript/index.js';
import { createAgent, formatAddress, initialise, type Agent } from '../../../src/index.js';
import { LogClient } from '../../../src/keep/primary/log-client.js';
import { beginRotation, finishRotation, makeKeyFile } from '../../../src/keys/key-file.js';
import type { ReplicationPeers } from '../../../src/cluster/program/node/replication-peers.js';
import { itSlow } from '../../support/depth.js';
import { freePorts } from '../../support/cluster-ports.js';
import { eventually } from '../../support/process.js';
import { useTempDirectory } from '../../support/temp-directory.js';

const peersOf = ({ keepers: replication }: Agent): ReplicationPeers =>
  replication ?? expect.fail('the agent has not started');

/** Without an application, the response to a value is the value itself. */
describe('keep, the log client of a node', () => {
  const directory = useTempDirectory();
  let agents: Agent[] = [];
  let own: Agent;
  let log_client: LogClient;
  let sessions: number[] = [];

  beforeEach(async () => {
    const all = (await freePorts(3)).map((port) => ({ address: '127.0.0.1', port: String(port) }));
    for (const self of all) await initialise(join(directory(), self.port), { self, agents: all });
    agents = all.map(({ port }) => createAgent({ data_dir: join(directory(), port) }));
    await Promise.all(agents.map((agent) => agent.start()));
    own = await leader();
    sessions = [];
    log_client = await LogClient.open(peersOf(own), (session) => sessions.push(session));
    await eventually('a session', () => sessions[0]);
  });

  afterEach(async () => {
    log_client.close();
    await Promise.all(agents.map((agent) => agent.stop()));
  });

  const leader = (): Promise<Agent> =>
    eventually('a leader', () => agents.find(({ status }) => status.role === 'leader' && status.ready));

  /** Retries until there is a response, as a primary does. */
  const responseTo = (text: string): Promise<string> =>
    eventually('a response', () => log_client.request(text));

  /** Waits until the client's requests stay within the process. */
  async function untilInProcess(): Promise<void> {
    let count = 0;
    await eventually('an in-process connection', async () => {
      const text = `probe ${count++}`;
      expect(await responseTo(text)).to.equal(text);
      return own.status.clients.connections === 0 ? true : undefined;
    });
  }

  async function transferLeadershipTo(to: Agent): Promise<void> {
    await eventually('another leader', async () => {
      const from = await leader();
      if (from !== to) await peersOf(from).handLeadTo(peersOf(to).self);
      return from === to ? true : undefined;
    });
  }

  it('uses no socket while its node is the leader, and keeps its session across leadership changes', async () => {
    await untilInProcess();
    for (const [i, other] of agents.filter((agent) => agent !== own).entries()) {
      const texts = Array.from({ length: 8 }, (_, k) => `${i} ${k} `.repeat(20_000));
      const responses = Promise.all(texts.map(responseTo));
      await transferLeadershipTo(other);
      expect(await responses).to.deep.equal(texts);
      expect(await responseTo(`away ${i}`)).to.equal(`away ${i}`);
      await transferLeadershipTo(own);
      await untilInProcess();
      expect(await log_client.read(`read ${i}`)).to.equal(`read ${i}`);
    }
    expect(sessions).to.have.length(1);
  });

  it('recovers after another client has taken over its session', async () => {
    await untilInProcess();
    const session = { id: sessions[0] ?? 0, no: 1 };
    const other = new Client({ servers: formatAddress(own.address), session });
    await other.request('in its name').finally(() => other.close());
    expect(await responseTo('mine again')).to.equal('mine again');
    await untilInProcess();
  });

  it('resolves pending and later requests with undefined when it is closed', async () => {
    await untilInProcess();
    const pending = log_client.request('under way');
    log_client.close();
    expect(await pending).to.equal(undefined);
    expect(await log_client.request('too late')).to.equal(undefined);
  });
});

describe('keep, the log client of a node with a cluster key', () => {
  const directory = useTempDirectory();
  let agent: Agent;
  let log_client: LogClient;
  let session = 0;
  const key = (): string => join(directory(), 'cluster.key');

  beforeEach(async () => {
    const self = { address: '127.0.0.1', port: String((await freePorts(1))[0]) };
    await initialise(join(directory(), 'node'), { self, agents: [self] });
    await makeKeyFile(key());
    agent = createAgent({ data_dir: join(directory(), 'node'), key: key() });
    await agent.start();
    log_client = await LogClient.open(peersOf(agent), (id) => (session = id));
    await eventually('a response', () => log_client.request('first'));
  });

  afterEach(async () => {
    log_client.close();
    await agent.stop();
  });

  /** Forces a reconnection, which needs the credentials file, by using the session from another client. */
  async function expectToConnectAgain(): Promise<void> {
    const other = peersOf(agent).ownClient({ id: session, no: 1_000 });
    await other.submit('in its name', false);
    other.close();
    expect(await eventually('a response', () => log_client.request('again'))).to.equal('again');
  }

  it('reconnects after its credentials file was deleted', async () => {
    await rm(await peersOf(agent).credentials());
    await expectToConnectAgain();
  });

  // A node rereads its key file every ten seconds.
  itSlow('reconnects after a key rotation', async () => {
    const path = await peersOf(agent).credentials();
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
