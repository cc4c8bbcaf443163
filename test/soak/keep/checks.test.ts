import { expect } from 'chai';
import { cpSync, mkdirSync, rmSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { freePorts, LOOPBACK } from '../../support/cluster-ports.js';
import { http } from '../../support/node-host.js';
import { eventually, Program } from '../../support/process.js';
import { useTempDirectory } from '../../support/temp-directory.js';
import { problemsIn } from './audit.js';
import { STREAMS_SCRIPT } from './deployment.js';
import { compareLevels } from './levels.js';
import { nextRequest, type Stream } from './load.js';
import type { Sample } from './monitor.js';

describe('the data checks of the soak test of a program', () => {
  const directory = useTempDirectory();
  let data: string;
  let program: Program;
  let url: string;

  beforeEach(async () => {
    const [port] = await freePorts(1);
    data = join(directory(), 'data');
    mkdirSync(data);
    program = new Program('streams', ['python3', STREAMS_SCRIPT, 'serve', data, `${port}`]);
    url = `http://${LOOPBACK}:${port}`;
    await eventually('the program', async () => (await http(url)).status || undefined);
  });

  afterEach(() => program.end());

  async function append(stream: Stream): Promise<unknown> {
    const { body } = await http(url, { body: nextRequest(stream) });
    stream.acknowledged++;
    return JSON.parse(body);
  }

  async function fiveRecords(kind: Stream['kind']): Promise<Stream> {
    const stream = { kind, name: `${kind}0`, retained: 3, acknowledged: 0 };
    while (stream.acknowledged < 5) expect(await append(stream)).to.deep.equal([]);
    return stream;
  }

  function audit(stream: Stream): Promise<string[]> {
    const copy = join(directory(), 'copy');
    rmSync(copy, { recursive: true, force: true });
    cpSync(data, copy, { recursive: true });
    return problemsIn(copy, [stream]);
  }

  for (const kind of ['rollback', 'wal', 'uploads'] as const) {
    it(`accept a repeated write, and detect a lost one (${kind})`, async () => {
      const stream = await fiveRecords(kind);
      expect(await append({ ...stream, acknowledged: 4 })).to.deep.equal([]);
      stream.acknowledged++;
      const loss = `${kind}0 ends at record 5, but 6 was acknowledged`;
      expect(await audit(stream)).to.deep.equal([loss]);
      expect(await append(stream)).to.include(loss);
    });
  }

  it('detect damaged and missing records before they expire', async () => {
    const stream = await fiveRecords('uploads');
    truncateSync(join(data, 'uploads0/3'), 100);
    rmSync(join(data, 'uploads0/4'));
    expect(await audit(stream)).to.include.members(['record 3 of uploads0 is damaged', 'uploads0 has a gap']);
    expect(await append(stream)).to.deep.equal(['record 3 of uploads0 is damaged']);
    expect(await append(stream)).to.deep.equal(['uploads0 has 0 records up to 4 instead of one']);
  });
});

describe('the resource check of the soak test of a program', () => {
  function sample(...descriptors: number[]): Sample {
    const usage = {
      disk_mib: 300,
      node_mib: 100,
      replica_mib: 80,
      backup_mib: 60,
      replica_fds: 30,
      backup_fds: 20,
      program_fds: 20,
    };
    const machines = descriptors.map((node_fds) => ({ ...usage, node_fds }));
    return {
      minute: 1,
      writes_per_s: 500,
      median_ms: 10,
      p99_ms: 50,
      cpu_ms_per_write: 2,
      load_average: 3,
      machines,
    };
  }

  function growthUntil(last: Sample): string[] {
    return compareLevels([sample(60, 30)], [last]).flatMap(({ text, is_level }) => (is_level ? [] : [text]));
  }

  it('distinguishes a leak from a change of the primary', () => {
    expect(growthUntil(sample(30, 60))).to.deep.equal([]);
    expect(growthUntil(sample(30, 100))).to.deep.equal([
      'descriptors of a node: 60 at the start, 100 at the end',
    ]);
  });
});
