import { expect } from 'chai';
import { appendFile, copyFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Client } from '../../../clients/typescript/index.js';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import type { Cluster, TestNode } from '../../support/cluster.js';
import { eventually, PROJECT } from '../../support/process.js';
import { needsPython } from '../../support/python.js';

const SNAPSHOT_LOG_BYTES = 64 * 1024;

/** A snapshot is due after about 16 requests, when the state exceeds Python's buffer of 8 KiB. */
const SMALL_REQUEST = 'x'.repeat(4000);

/** A snapshot is due after 4 requests at most, when the whole state fits into that buffer. */
const LARGE_REQUEST = 'x'.repeat(30_000);

/** One node that runs `buffering_app.py`, and a client that counts its requests. */
class Service {
  #count = 0;
  readonly node: TestNode;
  readonly #client: Client;

  constructor(private readonly all: Cluster) {
    this.node = all.nodes[0]!;
    this.#client = all.client();
  }

  /** Sends a request, and checks that the application has counted all earlier ones. */
  async write(value = SMALL_REQUEST): Promise<void> {
    this.#count++;
    expect((await this.#client.request(value)).value).to.equal(String(this.#count));
  }

  /** Writes until the node has logged `code` this many times. */
  async writeUntil(code: string, times = 1, value = SMALL_REQUEST): Promise<void> {
    await eventually(`${code}, ${times} times`, async () => {
      await this.write(value);
      return this.logged(code) >= times || undefined;
    });
  }

  /** Writes until the node has rejected a snapshot for this reason. The first one may be too small to show it. */
  async writeUntilRejected(evidence: string, value = SMALL_REQUEST): Promise<void> {
    await eventually(evidence, async () => {
      await this.write(value);
      return this.node.process.log('snapshot-failed').some(({ msg }) => msg.includes(evidence)) || undefined;
    });
  }

  logged(code: string): number {
    return this.node.process.log(code).length;
  }

  async restart(): Promise<void> {
    await this.node.process.end('SIGTERM');
    await this.node.start();
  }

  async status(): Promise<string> {
    return (await this.all.command('status', this.node.http_port)).stdout.replaceAll(/\s+/g, ' ');
  }
}

describe('integration: mistakes of an application', function () {
  needsPython();
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();

  const start = (mode: string, ...flags: readonly string[]): Promise<Cluster> =>
    cluster({
      nodes: 1,
      app: `python3 -S '${PROJECT}test/system/integration/buffering_app.py' ${mode}`,
      segment_bytes: 32 * 1024,
      flags: ['--snapshot-log-bytes', String(SNAPSHOT_LOG_BYTES), ...flags],
    });

  for (const [mistake, mode, value, evidence] of [
    ['lacks its last buffer', 'buffers', SMALL_REQUEST, 'still open'],
    ['lacks all its data', 'buffers', LARGE_REQUEST, 'still open'],
    ['is completed only when the next one reuses its handle', 'reuses', SMALL_REQUEST, 'still open'],
    ['loses its buffer at the exit', 'discards', SMALL_REQUEST, 'still open'],
    ['is closed and empty', 'stateless', SMALL_REQUEST, 'saved an empty snapshot'],
  ] as const) {
    it(`retains the log if a snapshot ${mistake}`, async () => {
      const service = new Service(await start(mode));
      await service.writeUntilRejected(evidence, value);
      expect(await service.status())
        .to.include(evidence)
        .and.include('retains its growing log');
      await service.writeUntil('snapshot-failed', service.logged('snapshot-failed') + 1);
      expect(service.logged('snapshot')).to.equal(0);
      // Each stop takes a snapshot too.
      for (let stops = 0; stops < 2; stops++) {
        await service.restart();
        await service.write();
      }
      expect((await service.node.status())?.snapshots).to.deep.include({ log_from: 0, kept: [] });
    });
  }

  it('tests an application whose open files it cannot see', async () => {
    const service = new Service(await start('hides'));
    await service.writeUntilRejected('changed a snapshot file after');
    expect([service.logged('snapshot-test'), service.logged('snapshot')]).to.deep.equal([1, 0]);
    await service.restart();
    await service.write();
  });

  /** Starts a copy of the program, and then changes that copy, as the first step of an upgrade does. */
  async function startAndReplace(mode: string): Promise<Service> {
    const all = await cluster({
      nodes: 1,
      starting: [],
      app: `python3 -S app.py ${mode}`,
      flags: ['--snapshot-log-bytes', String(SNAPSHOT_LOG_BYTES)],
    });
    const program = join(all.directory, 'app.py');
    await copyFile(`${PROJECT}test/system/integration/buffering_app.py`, program);
    await all.start();
    const service = new Service(all);
    await service.write();
    await service.node.until('an active version', ({ deciding }) => typeof deciding === 'string');
    await appendFile(program, '# the next version\n');
    return service;
  }

  it('does not end the active version for a test after its files have been replaced', async () => {
    const service = await startAndReplace('hides');
    await service.writeUntil('snapshot');
    await service.write();
    expect(['snapshot-test', 'app-started'].map((code) => service.logged(code))).to.deep.equal([0, 1]);
  });

  it('tests the final snapshot of a node whose application files have been replaced', async () => {
    const service = await startAndReplace('hides');
    for (let writes = 0; writes < 20; writes++) await service.write('x');
    await service.node.process.end('SIGTERM');
    expect(service.node.output).to.include('changed a snapshot file after');
    expect(service.logged('snapshot')).to.equal(0);
  });

  it('neither restarts nor reports an application that closes the file', async () => {
    const service = new Service(await start('closes'));
    await service.writeUntil('journal-compacted');
    expect([service.logged('app-started'), service.logged('snapshot-failed')]).to.deep.equal([1, 0]);
    expect(await service.status()).to.not.include('The application on node');
  });

  it('names an invalid response to the client and in the status', async () => {
    const all = await start('invalid', '--request-timeout-ms', '1000');
    await all.nodes[0]!.process.logged('app-attached');
    const { raw, id } = await all.session();
    raw.send({ type: 7, request: { id, no: 1, value: 'x' } });
    const named = /sent an invalid response to entry \d+ \(value must be a string, got 1\)/;
    expect((await raw.next()).error).to.match(named);
    expect(await new Service(all).status()).to.match(named);
  });
});
