import { expect } from 'chai';
import { cpSync, existsSync, mkdirSync, readdirSync, rmSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { HttpClient } from '../../faults/support/program-cluster.js';
import { fetched } from '../../../keep/programs/known/support.js';
import { execute } from '../../../keep/programs/sqlite.js';
import { freePorts, LOOPBACK } from '../../../support/cluster-ports.js';
import { http } from '../../../support/node-host.js';
import { eventually, Program } from '../../../support/process.js';
import { useTempDirectory } from '../../../support/temp-directory.js';
import { problemsIn } from './audit.js';
import { compareLevels } from './levels.js';
import type { Sample } from './monitor.js';
import { pocketbase } from './pocketbase.js';
import { streams } from './streams.js';
import { streamsOf, type Stream, type Workload } from './workload.js';

describe('the data checks of the soak test of a program', () => {
  const directory = useTempDirectory();
  let workload: Workload;
  let data: string;
  let program: Program | undefined;
  let client: HttpClient;

  afterEach(() => program?.end());

  async function start(chosen: Workload): Promise<void> {
    workload = chosen;
    const [port = 0] = await freePorts(1);
    data = join(directory(), 'data');
    mkdirSync(data);
    workload.install?.(data);
    program = new Program('program', workload.command(data, port));
    const url = `http://${LOOPBACK}:${port}`;
    await eventually('the program', async () => (await http(url)).status || undefined);
    client = new HttpClient([url], 1);
  }

  async function append(stream: Stream): Promise<string[]> {
    const losses = await workload.append(client, stream);
    stream.acknowledged++;
    return losses;
  }

  async function fiveRecords(kind: string): Promise<Stream> {
    const stream = { ...streamsOf(workload.kinds).find((one) => one.kind === kind)!, retained: 3 };
    while (stream.acknowledged < 5) expect(await append(stream)).to.deep.equal([]);
    return stream;
  }

  function audit(stream: Stream): Promise<string[]> {
    const copy = join(directory(), 'copy');
    rmSync(copy, { recursive: true, force: true });
    cpSync(data, copy, { recursive: true });
    return problemsIn(workload, copy, [stream]);
  }

  describe('with streams.py', () => {
    beforeEach(() => start(streams));

    for (const { kind } of streams.kinds) {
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
      expect(await audit(stream)).to.include.members([
        'record 3 of uploads0 is damaged',
        'uploads0 has a gap',
      ]);
      expect(await append(stream)).to.deep.equal(['record 3 of uploads0 is damaged']);
      expect(await append(stream)).to.deep.equal(['uploads0 has 0 records up to 4 instead of one']);
    });
  });

  describe('with PocketBase', () => {
    beforeEach(async function () {
      if (!existsSync(fetched('pocketbase'))) this.skip();
      await start(pocketbase);
    });

    it('accept a repeated write, and detect a lost row', async () => {
      const stream = await fiveRecords('rows');
      expect(await append({ ...stream, acknowledged: 4 })).to.deep.equal([]);
      expect(await audit(stream)).to.deep.equal([]);
      execute(join(data, 'data.db'), "delete from soak where id like '%4'");
      expect(await audit(stream)).to.include('rows0 has a gap');
      expect(await append(stream)).to.deep.equal([]);
      expect(await append(stream)).to.deep.equal(['record 4 of rows0 is missing']);
    });

    it('detect a damaged upload before it expires', async () => {
      const stream = await fiveRecords('uploads');
      const folder = join(data, 'storage/pbc_soak/uploads0x000003');
      const name = readdirSync(folder).find((one) => one.endsWith('.bin'))!;
      truncateSync(join(folder, name), 100);
      expect(await workload.append(client, stream)).to.deep.equal(['record 3 of uploads0 is damaged']);
    });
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
    expect(growthUntil(sample(30, 100))).to.deep.equal(['a node: descriptors 60, then 100']);
  });
});
