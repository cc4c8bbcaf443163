import { once } from 'node:events';
import { chmod, readFile, writeFile } from 'node:fs/promises';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { expect } from 'chai';
import { createAgent, initialise, type Agent, type AgentOptions } from '../../src/index.js';
import { readIdentity } from '../../src/journal/identity.js';
import { joinWords } from '../../src/process/shell-words.js';
import { freePorts } from '../support/cluster-ports.js';
import { eventually } from '../support/process.js';
import { useTempDirectory } from '../support/temp-directory.js';

describe('server, the agent as a library', () => {
  const directory = useTempDirectory();
  let agent: Agent;

  beforeEach(async () => {
    const [port] = await freePorts(1);
    const self = { address: '127.0.0.1', port: String(port) };
    await initialise(join(directory(), 'node'), { self, agents: [self] });
    agent = createAgent({ data_dir: join(directory(), 'node') });
  });

  afterEach(async () => {
    await agent.stop();
  });

  it('becomes leader of a single-node cluster, emits the event, and cannot be started twice', async () => {
    const led = once(agent, 'leader');
    await agent.start();
    const [leader] = (await led) as [string];
    expect(leader).to.equal(`${agent.address.address}:${agent.address.port}`);
    expect(agent.status).to.include({ role: 'leader', ready: true, leader });
    const again: unknown = await agent.start().catch((error: unknown) => error);
    expect(again)
      .to.be.an('error')
      .with.property('message', 'an agent can be started only once; create a new one');
  });

  /** Resolves to the message with which a node with these options refuses to start, or to "started". */
  function startWith(options: Partial<AgentOptions>): Promise<string> {
    agent = createAgent({ data_dir: join(directory(), 'node'), ...options });
    return agent.start().then(
      () => 'started',
      (error: unknown) => String(error),
    );
  }

  it('refuses a backup in S3 without a key, unless it is declared unencrypted', async () => {
    const [port] = await freePorts(1);
    const backup = { url: `s3://bucket/shop?endpoint=http://127.0.0.1:${port}`, retain_ms: Infinity };
    expect(await startWith({ backup })).to.include('Add --backup-key');
    expect(await startWith({ backup: { ...backup, unencrypted: true } })).to.equal('started');
  });

  it("withholds the backup's AWS keys from the application, and leaves them to the caller", async () => {
    const [port] = await freePorts(1);
    const url = `s3://bucket/shop?endpoint=http://127.0.0.1:${port}`;
    const file = join(directory(), 'environment');
    const app = joinWords(['sh', '-c', 'env > "$0.new" && mv "$0.new" "$0"; exec sleep 60', file]);
    const before = process.env;
    process.env = { PATH: before['PATH'], AWS_ACCESS_KEY_ID: 'id', AWS_SECRET_ACCESS_KEY: 'secret' };
    try {
      const backup = { url, retain_ms: Infinity, unencrypted: true };
      expect(await startWith({ app, backup })).to.equal('started');
      const text = await eventually('the application', () => readFile(file, 'utf8').catch(() => undefined));
      expect(text).to.include('PAXOS_PORT').and.not.include('AWS_');
      expect(process.env).to.include({ AWS_SECRET_ACCESS_KEY: 'secret' });
    } finally {
      process.env = before;
    }
  });

  it('refuses a backup key that every local user can read', async () => {
    const key_file = join(directory(), 'backup.key');
    await writeFile(key_file, 'a'.repeat(64));
    await chmod(key_file, 0o644);
    const backup = { url: join(directory(), 'store'), retain_ms: Infinity, key_file };
    expect(await startWith({ backup })).to.include(`chmod o= ${key_file}`);
  });

  it('sends responses and errors on a connection in request order', async () => {
    const led = once(agent, 'leader');
    await agent.start();
    await led;
    const socket = connect({ host: agent.address.address, port: Number(agent.address.port) });
    socket.write('{"type":11}\n{"type":7777}\n{"type":11}\n{"type":3}\n{"type":11}\n');
    const types: number[] = [];
    for await (const line of createInterface(socket)) {
      if (types.push((JSON.parse(line) as { type: number }).type) === 5) break;
    }
    socket.destroy();
    expect(types).to.deep.equal([10, 16, 10, 16, 10]);
  });

  it('releases its directory and ports when it is stopped during startup', async () => {
    const starting = agent.start().catch((error: unknown) => error);
    await agent.stop();
    expect(await starting)
      .to.be.an('error')
      .with.property('message')
      .that.contains('during startup');

    agent = createAgent({ data_dir: join(directory(), 'node') });
    await agent.start(); // The directory and the port are free again.
    expect(agent.status.role).to.be.oneOf(['leader', 'candidate', 'follower']);
  });

  it('releases its directory and ports when one port is in use', async () => {
    const { self } = await readIdentity(join(directory(), 'node'));
    const other = createServer();
    await new Promise<void>((resolve) => other.listen(Number(self.port), self.address, resolve));
    const error: unknown = await agent.start().catch((reason: unknown) => reason);
    await new Promise((resolve) => other.close(resolve));
    expect(error).to.be.an('error').with.property('name', 'ListenError');
    expect(agent.status, 'the status is still available').to.include({ role: 'follower', ready: false });

    agent = createAgent({ data_dir: join(directory(), 'node') });
    await agent.start();
  });
});
