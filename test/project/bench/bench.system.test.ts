import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { chmod, readdir, readFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';
import { expect } from 'chai';
import { BenchCluster } from '../../../bench/cluster.js';
import { Generator } from '../../../bench/generator.js';
import { PAXOSD } from '../../../bench/paths.js';
import { SILENT } from '../../../bench/progress.js';
import { runBench, type BenchOptions } from '../../../bench/run.js';
import { TINY } from '../../../bench/scale.js';
import { until } from '../../../bench/wait.js';
import type { Address } from '../../../src/index.js';
import { itSlow } from '../../support/depth.js';
import { skipIf } from '../../support/skipping.js';
import { useTempDirectory } from '../../support/temp-directory.js';

/** Runs the benchmarks at their smallest scale, and checks their counts and reports but not their speed. */

const run = promisify(execFile);

/** The longest tests need about 90 s of CPU time, and share the cores with other tests. */
const TIMEOUT_MS = 600_000;

/** The time limit for the first response to a load. */
const FIRST_RESPONSE_TIMEOUT_MS = 20_000;

/** A load, its clients, two rates and their ratio. */
const COMPARISON_ROW =
  /^\| (write|read|1 MiB response|20 kB upload) (\| [\d,.]*[1-9][\d,.]* ){3}\| \d+\.\d\d /gm;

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

describe('bench', function () {
  this.timeout(TIMEOUT_MS);
  const directory = useTempDirectory();

  function options(more: Partial<BenchOptions>): BenchOptions {
    return {
      scale: TINY,
      only: [],
      peers: [],
      data_dir: join(directory(), 'data'),
      out_dir: join(directory(), 'out'),
      profile: false,
      command: 'bench',
      startProgress: () => SILENT,
      ...more,
    };
  }

  async function report(more: Partial<BenchOptions>): Promise<string> {
    const path = await runBench(options(more));
    expect(path).to.equal(join(directory(), 'out', 'results.md'));
    expect(await readdir(join(directory(), 'data')), 'leftover cluster data').to.deep.equal([]);
    const text = await readFile(path, 'utf8');
    expect(text).to.not.match(/NaN|Infinity|undefined/);
    return text;
  }

  describe('with a cluster', () => {
    let cluster: BenchCluster;
    let generator: Generator;

    beforeEach(async () => {
      cluster = await BenchCluster.start({ nodes: 3, directory: directory() });
      generator = new Generator();
    });

    afterEach(async () => {
      await generator.end();
      await cluster.remove();
    });

    const LOAD = { clients: 4, in_flight: 8, value_bytes: 64, warm_up_ms: 0, measure_ms: Infinity };

    itSlow('gets one response and one log entry for every request', async () => {
      const requests = 500;
      const result = await generator.run({ ...LOAD, servers: cluster.servers, requests });
      expect(result.totals).to.deep.equal({ sent: requests, answered: requests, refused: 0, unanswered: 0 });
      expect(result.answered).to.be.within(1, requests);
      expect(result.latency.count).to.equal(result.answered);
      const logged = await requestsInLog(cluster.servers[0] as Address, await cluster.settled());
      expect(logged).to.have.length(requests);
      expect(new Set(logged).size).to.equal(requests);
    });

    itSlow('completes every request when the leader is killed', async () => {
      const running = generator.run({ ...LOAD, servers: cluster.servers });
      await until('the first response', FIRST_RESPONSE_TIMEOUT_MS, async () =>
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
      // A request that was proposed by both leaders appears in the log twice, but is executed once.
      expect(new Set(logged).size).to.equal(totals.sent);
    });

    itSlow('does not exceed the rate of an open loop', async () => {
      const plan = { ...LOAD, servers: cluster.servers, rate_per_s: 100, measure_ms: 500 };
      const from_ms = performance.now();
      const { totals } = await generator.run(plan);
      const lasted_ms = performance.now() - from_ms;
      expect(totals.sent).to.be.within(1, (lasted_ms * plan.rate_per_s) / 1000);
      expect(totals.answered).to.equal(totals.sent);
    });

    it('prints the results of paxosd bench as JSON and as text', async () => {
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

  itSlow('reports a failover, and with --profile the hottest functions of the nodes', async () => {
    const text = await report({ only: ['failover'], profile: true });
    expect(text.match(/^## .*/gm)).to.deep.equal(['## Failover', '## Profiles']);
    expect(text).to.match(/one request: fdatasync \+ UDP \+ 2 × TCP \| [\d,.]*[1-9]/);
    expect(text).to.match(/\| 1 \| [\d,.]*[1-9].* \| 0 \| reconnect \d+/);
    // Of the four node processes, the killed one wrote no profile.
    expect(text.match(/\.cpuprofile: \d+ ms busy/g)).to.have.length(3);
    expect(text).to.match(/dist\/src\/\w+\/[\w-]+\.js:\d+ \| \d/);
    expect(text).to.match(/\| by module: \d+ ms busy .*\n.*\n(\|.*\n)*\| src\/core \| \d/);
  });

  itSlow('reports the catch-up rate of a restarted node', async () => {
    const text = await report({ only: ['catch-up'] });
    const caught_up = /^\| entries missed .*\n.*\n\|(.*)\|$/m.exec(text)?.[1]?.split('|');
    expect(caught_up).to.have.length(8);
    for (const one of caught_up ?? []) expect(Number(one.replaceAll(',', ''))).to.be.at.least(0);
  });

  itSlow('takes a large file and a directory through every path, and finds them unchanged', async () => {
    const text = await report({ only: ['bulk', 'large-directory'] });
    expect(text.match(/^\| (upload|adoption|catch-up|restore) \| [\d,.]*[1-9]/gm), text).to.have.length(4);
    expect(text.match(/^\| 0\.002 \| [a-z ]+ \| [\d,.]*[1-9]/gm), text).to.have.length(8);
  });

  itSlow('takes an application with a database through every event, and finds its copies equal', async () => {
    const text = await report({ only: ['large-state'] });
    expect(text).to.contain('final states | equal and complete |');
    expect(text).to.match(/transfer, MB\/s \| \d/);
  });

  itSlow('reports the cost of a backup, which uploads nothing while idle', async () => {
    const text = await report({ only: ['backup', 'backup-memory'] });
    expect(text).to.match(/cost, % .*\n.*(\n\| [^|]+(\| -?[\d,.]+ [^|]*){3}\|){2}/);
    expect(text.match(/^\| [\d.]+ (\| [\d,.]*[1-9][\d,.]* ){2}\| 0 \|$/gm), text).to.have.length(1);
    expect(text).to.match(/^\| none \| 0 \|.*\n\| every 60 s .* \| \d{3} \|$/m);
    expect(text).to.match(/restore, MiB .*\n.*(\n(\| [1-9]\d* ){4}\|){2}/);
  });

  itSlow(
    'compares a replicated program with PostgreSQL (needs postgresql, psycopg2 and wrk)',
    async function () {
      // PostgreSQL refuses to run as root, and its own user must reach the data.
      await chmod(directory(), 0o711);
      const text = await report({ only: ['postgres'] });
      skipIf(this, /Skipped: (.*)\./.exec(text)?.[1]);
      const rows = text.match(COMPARISON_ROW);
      expect(rows, text).to.have.length(6);
    },
  );

  itSlow('compares the proxy modes, and two checkouts (needs wrk)', async function () {
    const text = await report({ only: ['proxy-modes', 'checkouts'], against: PAXOSD });
    skipIf(this, /Skipped: (.*)\./.exec(text)?.[1]);
    const rows = text.match(COMPARISON_ROW);
    expect(rows, text).to.have.length(10);
  });

  itSlow('reports the traffic, wake-ups and writes of idle machines (needs root)', async function () {
    const text = await report({ only: ['idle', 'idle-app'] });
    skipIf(this, /Skipped: (.*)\./.exec(text)?.[1]);
    const rows = text.match(/^\| this [^|]*\| (leader|follower) (\| [\d,.]*[1-9][\d,.]* ){4}\| [\d,.]+ \|/gm);
    expect(rows, text).to.have.length(4);
  });

  itSlow('reports freed space, downloads beside paused ones, and the memory with a backup', async () => {
    const text = await report({ only: ['freed-space', 'paused-downloads', 'leader-memory'] });
    expect(text).to.match(/s until .*\n.*\n\| this \| [\d.]*[1-9]/);
    expect(text).to.match(/beside 100 .*\n.*\n\| this \| [\d,.]*[1-9]/);
    expect(text).to.match(/a follower .*\n.*\n\| this (\| [1-9][\d.]* ){5}\|/);
  });

  itSlow('measures each lived-in program alone and replicated (needs KEPT_PROGRAMS)', async function () {
    await chmod(directory(), 0o711);
    const text = await report({ only: ['programs'] });
    skipIf(this, /Skipped: (.*)\./.exec(text)?.[1]);
    expect(text.match(/^\| \w+ \| 1 (\| [\d,.]+ ){4}\|$/gm), text).to.have.length(
      2 * TINY.programs.names.length,
    );
  });

  itSlow('measures every emulated network, on which a write needs a round trip', async function () {
    const text = await report({ only: ['networks'] });
    skipIf(this, /^Skipped: (.*)\.$/m.exec(text)?.[1]);
    expect(text).to.not.include('failed');
    const writes = text.matchAll(/^\| regions \| 1 × (?:small|SQLite) write[^|]*\| ([\d.]+) ms/gm);
    const times_ms = Array.from(writes, ([, ms]) => Number(ms));
    expect(times_ms).to.have.length(2);
    expect(Math.min(...times_ms)).to.be.at.least(30);
  });

  itSlow('reports the cost of a replicated directory by its size', async () => {
    const text = await report({ only: ['kept-directory'] });
    expect(text.match(/^\| 100? (\| [\d,.]+ [^|]*){4}\|$/gm)).to.have.length(2);
    expect(text).to.match(/ms until another proxy responds .*\n.*\n\| 1 \| 1 \| [1-9].*\n\| 3 \| 1 \| [1-9]/);
    expect(text).to.match(/longest wait of another client.*\n.*\n\| 3 (\| [\d,.]+ ){2}\|$/m);
  });

  itSlow('reports the cost of small and large writes of a replicated program', async () => {
    const text = await report({ only: ['kept', 'kept-large'] });
    expect(
      text.match(/^\| (write|read) \| 10? \| (primary|other node) (\| -?[\d,.]+ ){8}\|$/gm),
    ).to.have.length(4);
    expect(text).to.match(/ms until another proxy responds .*\n.*\n\| 1 \| [1-9]/);
    expect(text).to.match(/^\| 3 \| 1 of 1 (\| [\d.]+ ){3}\| 0 \|$/m);
  });

  it('rejects an unknown measurement and lists the valid names', async () => {
    const error = await runBench(options({ only: ['fast'] })).catch((reason: unknown) => reason);
    expect(error)
      .to.be.an('error')
      .with.property('message')
      .that.matches(/"fast"; valid names are peers, interfaces, /);
  });

  itSlow('reports the time to the first write of a new cluster', async () => {
    const text = await report({ only: ['first-write'] });
    expect(text).to.match(/^\| paxosd [\d.]+ (\| [\d.]*[1-9][^|]*){2}\|$/m);
  });
});
