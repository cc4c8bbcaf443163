import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { chmod, mkdtemp, readdir, readFile, rm } from 'node:fs/promises';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';
import { expect } from 'chai';
import { BenchCluster } from '../../bench/cluster.js';
import { Generator } from '../../bench/generator.js';
import { PAXOSD } from '../../bench/paths.js';
import { BarePeer } from '../../bench/peer/bare.js';
import { startEtcd } from '../../bench/peer/etcd.js';
import { SILENT } from '../../bench/progress.js';
import { runBench, type BenchOptions } from '../../bench/run.js';
import { TINY } from '../../bench/scale.js';
import { until } from '../../bench/wait.js';
import type { Address } from '../../src/index.js';
import { itIfEvery } from '../faults/support/mode.js';

/** The bench in its smallest form: does it count right, and does it report? Whether it is fast is not asked. */

const run = promisify(execFile);

/** Clusters of several processes start and stop in each of these tests, on machines that do other things too. */
const TIMEOUT_MS = 150_000;

/** How long a load may take until it is under way. */
const UNDER_WAY_MS = 20_000;

interface LogLine {
  readonly request?: { readonly id?: number; readonly no?: number };
}

/** The first entries of a node's raw log, as `ID:NO`; no-ops have no id. */
async function requestsInLog(node: Address, entries: number): Promise<string[]> {
  const socket = connect({ host: node.address, port: Number(node.port) });
  try {
    await once(socket, 'connect');
    socket.write('{"type":13,"request":{"noset":true}}\n');
    const found: string[] = [];
    let seen = 0;
    for await (const text of createInterface({ input: socket })) {
      const { request = {} } = JSON.parse(text) as LogLine;
      if (request.id !== undefined) found.push(`${request.id}:${request.no ?? 0}`);
      if (++seen === entries) return found;
    }
    throw new Error(`the log ended after ${seen} of ${entries} entries`);
  } finally {
    socket.destroy();
  }
}

/** Fails unless a text is XML whose elements are all closed, with no number that isn't one. */
function expectWellFormed(svg: string): void {
  expect(svg).to.match(/^<svg xmlns="http:\/\/www\.w3\.org\/2000\/svg" /);
  expect(svg).to.not.match(/NaN|Infinity|undefined/);
  const open: string[] = [];
  const rest = svg.replaceAll(
    /<(\/?)(\w+)((?: [\w-]+="[^"<]*")*)(\/?)>/g,
    (_, end: string, name: string, __, empty) => {
      if (end !== '') expect(open.pop(), `</${name}> ends`).to.equal(name);
      else if (empty === '') open.push(name);
      return '';
    },
  );
  expect(open).to.deep.equal([]);
  expect(rest).to.not.match(/[<>]|&(?!amp;|lt;|gt;|quot;)/);
}

describe('bench', function () {
  this.timeout(TIMEOUT_MS);
  let folder: string;

  beforeEach(async () => {
    folder = await mkdtemp(join(tmpdir(), 'paxosd-bench-'));
  });

  afterEach(() => rm(folder, { recursive: true, force: true }));

  function options(more: Partial<BenchOptions>): BenchOptions {
    return {
      scale: TINY,
      only: [],
      peers: [],
      data_folder: join(folder, 'data'),
      out_folder: join(folder, 'out'),
      profile: false,
      command: 'bench',
      startProgress: () => SILENT,
      ...more,
    };
  }

  async function report(more: Partial<BenchOptions>): Promise<{ text: string; plots: string[] }> {
    const path = await runBench(options(more));
    expect(path).to.equal(join(folder, 'out', 'results.md'));
    expect(await readdir(join(folder, 'data')), 'what is left of the clusters').to.deep.equal([]);
    const plots = (await readdir(join(folder, 'out'))).filter((name) => name.endsWith('.svg')).sort();
    for (const plot of plots) expectWellFormed(await readFile(join(folder, 'out', plot), 'utf8'));
    const text = await readFile(path, 'utf8');
    expect([...text.matchAll(/\]\((\w+\.svg)\)/g)].map((link) => link[1]).sort()).to.deep.equal(plots);
    expect(text).to.not.match(/NaN|Infinity|undefined/);
    return { text, plots };
  }

  describe('with a cluster', () => {
    let cluster: BenchCluster;
    let generator: Generator;

    beforeEach(async () => {
      cluster = await BenchCluster.start({ nodes: 3, folder });
      generator = new Generator();
    });

    afterEach(async () => {
      await generator.end();
      await cluster.remove();
    });

    const LOAD = { clients: 4, in_flight: 8, value_bytes: 64, warm_up_ms: 0, measure_ms: Infinity };

    it('has every request answered, and logged, exactly once', async () => {
      const requests = 500;
      const result = await generator.run({ ...LOAD, servers: cluster.servers, requests });
      expect(result.totals).to.deep.equal({ sent: requests, answered: requests, refused: 0, unanswered: 0 });
      expect(result.answered).to.be.within(1, requests);
      expect(result.latency.count).to.equal(result.answered);
      expect(result.timeline.reduce((sum, count) => sum + count, 0)).to.equal(requests);
      const logged = await requestsInLog(cluster.servers[0] as Address, await cluster.settled());
      expect(logged).to.have.length(requests);
      expect(new Set(logged).size).to.equal(requests);
    });

    it('loses and doubles nothing when the leader dies', async () => {
      const running = generator.run({ ...LOAD, servers: cluster.servers });
      await until('answers to a load', UNDER_WAY_MS, async () =>
        (await generator.sample()).answered > 0 ? true : undefined,
      );
      const { leader } = await cluster.roles();
      const at_ms = Number(process.hrtime.bigint()) / 1e6;
      const answered = generator.firstAnswerAfter(at_ms);
      await leader.end('SIGKILL');
      expect(await answered).to.be.above(at_ms);
      await generator.stop();
      const { totals, notes, refused } = await running;
      expect(totals).to.deep.include({ refused: 0, unanswered: 0 });
      expect(totals.answered).to.equal(totals.sent);
      expect(refused).to.deep.equal({});
      expect(notes['reconnect']).to.be.at.least(LOAD.clients);
      const survivor = cluster.nodes.find((node) => node !== leader)?.address as Address;
      const logged = await requestsInLog(survivor, await cluster.settled());
      // A request that was proposed by both leaders stands in the log twice, and is executed once.
      expect(new Set(logged).size).to.equal(totals.sent);
    });

    it('sends no more in an open loop than is due', async () => {
      const plan = { ...LOAD, servers: cluster.servers, rate_per_s: 100, measure_ms: 500 };
      const from_ms = performance.now();
      const { totals } = await generator.run(plan);
      const lasted_ms = performance.now() - from_ms;
      expect(totals.sent).to.be.within(1, (lasted_ms * plan.rate_per_s) / 1000);
      expect(totals.answered).to.equal(totals.sent);
    });

    it('is a command for any cluster, too', async () => {
      const servers = cluster.servers.map(({ port }) => port);
      const words = ['bench', ...servers, '--clients', '3', '--in-flight', '2', '--seconds', '1'];
      const { stdout } = await run(process.execPath, [PAXOSD, ...words, '--json']);
      const result = JSON.parse(stdout) as { totals: { sent: number; answered: number }; answered: number };
      expect(result).to.deep.include({ clients: 3, in_flight: 2, value_bytes: 64, refused: {}, notes: {} });
      expect(result.totals).to.include({ answered: result.totals.sent, unanswered: 0 });
      expect(result.answered).to.be.above(0);
      const text = await run(process.execPath, [PAXOSD, ...words]);
      expect(text.stdout).to.match(
        /^3 clients × 2 in flight, values of 64 bytes, 1 s\nanswers {3}\d+ \(\d+\/s\)\nlatency/,
      );
    });
  });

  itIfEvery('reports a failover with its plot', async () => {
    const { text, plots } = await report({ only: ['failover'] });
    expect(plots).to.deep.equal(['failover.svg']);
    expect(text).to.match(/\| 1 \| [\d,.]*[1-9].* \| 0 \| reconnect \d+/);
  });

  itIfEvery('reports closed loops beside others, and the hottest functions of the nodes', async () => {
    const { text, plots } = await report({ only: ['closed', 'failover'], peers: ['bare'], profile: true });
    expect(plots).to.deep.equal(['failover.svg', 'latency.svg', 'throughput.svg']);
    expect(text.match(/^## .*/gm)).to.deep.equal(['## Closed loops', '## Failover', '## Profiles']);
    for (const shape of ['1 × 1', '10 × 1', '10 × 50']) {
      for (const system of ['paxosd', 'bare', 'no work']) {
        expect(text).to.match(new RegExp(`\\| ${shape} \\| ${system} \\| [\\d,.]+ .* \\| – \\|`));
      }
    }
    expect(text).to.match(/\| paxosd ÷ bare \|.*\n.*\n(?:\| \d+ × \d+ (?:\| [\d,.]+ ){4}\|\n){3}/);
    expect(text).to.match(/one request: fdatasync \+ UDP \+ 2 × TCP \| [\d,.]*[1-9]/);
    expect(text).to.match(/\| 1 \| [\d,.]*[1-9].* \| 0 \| reconnect \d+/);
    // Two clusters of three nodes had seven lives; the one that was killed left no profile.
    expect(text.match(/\.cpuprofile: \d+ ms busy/g)).to.have.length(6);
    expect(text).to.match(/dist\/src\/\w+\/[\w-]+\.js:\d+ \| \d/);
    expect(text).to.match(/\| by module: \d+ ms busy .*\n.*\n(\|.*\n)*\| src\/core \| \d/);
  });

  itIfEvery('reports reads beside writes, what a history costs, and how a node comes back', async () => {
    const { text, plots } = await report({ only: ['reads', 'history', 'restart', 'catch-up'] });
    expect(plots).to.deep.equal(['cost.svg', 'memory.svg']);
    expect(text).to.match(/\| 100 × 1 (?:\| [\d,.]*[1-9][\d,.]* ){7}\| – \|/);
    expect(text.match(/^## .*/gm)).to.deep.equal([
      '## Reads',
      '## Restart with a long journal',
      '## History',
      '## Catching up',
    ]);
    const caught_up = /^\| entries missed .*\n.*\n\|(.*)\|$/m.exec(text)?.[1]?.split('|');
    expect(caught_up).to.have.length(8);
    for (const one of caught_up ?? []) expect(Number(one.replaceAll(',', ''))).to.be.at.least(0);
  });

  itIfEvery('reports the cost of a backup, which uploads nothing while idle', async () => {
    const { text } = await report({ only: ['backup', 'backup-memory'] });
    expect(text).to.match(/cost, % .*\n.*(\n\| [^|]+(\| -?[\d,.]+ [^|]*){3}\|){2}/);
    expect(text.match(/^\| [\d.]+ (\| [\d,.]*[1-9][\d,.]* ){2}\| 0 \|$/gm), text).to.have.length(1);
    expect(text).to.match(/^\| none \| 0 \|.*\n\| every 60 s .* \| \d{3} \|$/m);
    expect(text).to.match(/restore, MiB .*\n.*(\n(\| [1-9]\d* ){4}\|){2}/);
  });

  itIfEvery(
    'compares a replicated program with PostgreSQL (needs postgresql, psycopg2 and wrk)',
    async function () {
      // PostgreSQL refuses to run as root, and its own user must reach the data.
      await chmod(folder, 0o711);
      const { text } = await report({ only: ['postgres'] });
      if (text.includes('Skipped: ')) return this.skip();
      const rows = text.match(
        /^\| (write|read|1 MiB response|20 kB upload) (\| [\d,.]*[1-9][\d,.]* ){4}\|/gm,
      );
      expect(rows, text).to.have.length(6);
    },
  );

  itIfEvery('counts the round trips of a replicated program', async () => {
    const { text } = await report({ only: ['kept-distance'] });
    const [, write_ms, read_ms] = /^\| 20 \| ([\d.]+) \| ([\d.]+) \|$/m.exec(text) ?? [];
    for (const ms of [write_ms, read_ms]) expect(Number(ms)).to.be.at.least(20);
  });

  itIfEvery('reports the rate of outbound calls', async () => {
    const { text } = await report({ only: ['calls'] });
    for (const target of ['URL', 'command'])
      expect(text).to.match(new RegExp(`^\\| ${target} \\| [\\d,.]+ \\|`, 'm'));
  });

  itIfEvery('has a crowd lose its leader, with a key and without', async () => {
    const { text } = await report({ only: ['crowd'] });
    const rows = [...text.matchAll(/^\| with.* \| ([\d,.]+) \| ([\d,.]+) \| ([\d,.]+) \| 0 \|$/gm)];
    expect(rows).to.have.length(2);
    // An election takes longer than any answer before it.
    for (const [, , , last] of rows) expect(Number(last?.replaceAll(',', ''))).to.be.above(50);
  });

  itIfEvery("follows a single client's requests through the processes", async () => {
    const { text } = await report({ only: ['request'] });
    expect(text.match(/^(?:leader|follower|application|in transit) +[█▒░ ]+$/gm)).to.have.length(8);
    const steps = [...text.matchAll(/^\| ([a-z]\D+) \| ([\d,.]+) \| [\d,.]* \|$/gm)];
    const times = steps.map((step) => Number(step[2]?.replaceAll(',', '')));
    expect(times).to.have.length(15 + 7);
    const [all = NaN, ...write] = times.slice(0, 15).reverse();
    expect(write.reduce((sum, us) => sum + us)).to.be.closeTo(all, 0.01 * all + write.length);
  });

  itIfEvery('reports the cost of a replicated directory by its size', async () => {
    const { text } = await report({ only: ['kept-directory'] });
    expect(text.match(/^\| 100? (\| [\d,.]+ [^|]*){4}\|$/gm)).to.have.length(2);
    expect(text).to.match(/ms until another proxy responds .*\n.*\n\| 1 \| 1 \| [1-9].*\n\| 3 \| 1 \| [1-9]/);
    expect(text).to.match(/longest wait of another client.*\n.*\n\| 3 (\| [\d,.]+ ){2}\|$/m);
  });

  itIfEvery('reports what a kept program pays, for small writes and for a large one', async () => {
    const { text } = await report({ only: ['kept', 'kept-large'] });
    expect(
      text.match(/^\| (write|read) \| 10? \| (primary|other node) (\| -?[\d,.]+ ){8}\|$/gm),
    ).to.have.length(4);
    expect(text).to.match(/ms until another proxy responds .*\n.*\n\| 1 \| [1-9]/);
    expect(text).to.match(/^\| 3 \| 1 of 1 (\| [\d.]+ ){3}\| 0 \|$/m);
  });

  it('refuses a measurement that it does not know', async () => {
    const error = await runBench(options({ only: ['fast'] })).catch((reason: unknown) => reason);
    expect(error)
      .to.be.an('error')
      .with.property('message')
      .that.matches(/"fast"; valid names are closed, closed-1, /);
  });

  it('compares with a bare path that has each answered request on two of three disks', async () => {
    const generator = new Generator();
    try {
      const peer = await BarePeer.start(folder, { generator, scale: TINY });
      const load = { clients: 4, in_flight: 8, value_bytes: 64, warm_up_ms: 0, measure_ms: 300 };
      const { errors, per_second } = await peer.run(load).finally(() => peer.stop());
      expect(errors).to.equal(0);
      expect(per_second).to.be.above(0);
    } finally {
      await generator.end();
    }
    const entriesIn = async (name: string): Promise<number[]> => {
      const text = await readFile(join(folder, 'bare', name), 'latin1');
      return [...text.matchAll(/^\{"entry":(\d+),"id":\d+,"asked":\{.*\}\}\}$/gm)].map(([, no]) =>
        Number(no),
      );
    };
    const leader = await entriesIn('leader');
    const followers = [...(await entriesIn('follower-0')), ...(await entriesIn('follower-1'))];
    expect(leader).to.have.length.above(0);
    expect(leader, 'numbered without a gap').to.deep.equal(leader.map((_, i) => i));
    expect([...new Set(followers)].sort((a, b) => a - b)).to.deep.equal(leader);
  });

  it('says what is missing where etcd is not installed', async () => {
    const { PATH } = process.env;
    process.env['PATH'] = folder;
    try {
      expect(await startEtcd(folder)).to.match(/no etcd is on the PATH; install it/);
    } finally {
      process.env['PATH'] = PATH;
    }
  });
});
