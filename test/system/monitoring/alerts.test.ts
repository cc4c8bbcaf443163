import { expect } from 'chai';
import { readFile } from 'node:fs/promises';
import { resolve } from 'node:path';
import { codeSpans, readText, section, tableRows } from '../../project/docs/markdown.js';
import { TEST_TIMEOUT_MS, useSharedCluster } from '../../support/cluster-hooks.js';
import { eventually, PROJECT } from '../../support/process.js';
import { ALERTS, firing, promtool, samplesOf, scrape, withPromtool, type Samples } from './promtool.js';

interface Dashboard {
  readonly panels: readonly {
    readonly title: string;
    readonly targets: readonly { readonly expr: string }[];
  }[];
}

async function dashboardQueries(): Promise<string[]> {
  const text = await readFile(resolve(PROJECT, 'docs/monitoring/dashboard.json'), 'utf8');
  return (JSON.parse(text) as Dashboard).panels.flatMap(({ targets }) => targets.map(({ expr }) => expr));
}

const namesIn = (text: string): string[] =>
  [...text.matchAll(/^# TYPE (\w+) /gm)].map(([, name = '']) => name);

/** Prevents spurious elections on a busy machine. */
const LONG_TIMEOUT = ['--leader-timeout-ms', '1000'];

describe('monitoring', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useSharedCluster(() => ({ nodes: 3, app: 'kvapp', flags: LONG_TIMEOUT }));

  /** Scrapes a node, once it has a sample of every metric. Two have none until their first event. */
  async function metrics(): Promise<string> {
    const node = cluster().nodes[0]!;
    await node.until('an application version', ({ deciding: active }) => typeof active === 'string');
    const raw = await cluster().connect(node);
    await raw.write('not JSON\n').next('a refusal');
    raw.close();
    return (await scrape(node)) ?? expect.fail('nothing was scraped');
  }

  it('counts requests and responses and records their durations', async () => {
    const all = cluster();
    const client = all.client();
    for (const word of ['one', 'two', 'three']) await client.request(`{"op":"get","key":"${word}"}`);
    // On a busy machine, a request may have been retried at a new leader.
    const samples = await samplesOf(all);
    const total = (start: string): number =>
      [...samples].reduce((sum, [series, value]) => sum + (series.startsWith(start) ? value : 0), 0);
    expect(total('paxosd_requests_total{kind="write"')).to.be.at.least(3);
    expect(total('paxosd_answers_total')).to.be.at.least(3);
    for (const stage of ['request', 'quorum', 'application', 'flush']) {
      expect(total(`paxosd_${stage}_duration_seconds_count`), stage).to.be.at.least(3);
    }
  });

  it('documents every metric and its type in docs/appendix/metrics-and-log-codes.md', async () => {
    const own = [...(await metrics()).matchAll(/^# TYPE (paxosd_\w+) (\w+)/gm)].map(([, name, type]) => [
      name,
      type,
    ]);
    const documented = tableRows(
      section(readText('docs/appendix/metrics-and-log-codes.md'), '### All nodes'),
    ).map(([name = '', type]) => [codeSpans(name)[0], type]);
    // Three nodes are no pair, so that metric has no samples.
    expect(documented).to.have.deep.members([...own, ['paxosd_pair_state', 'gauge']]);
  });

  withPromtool('exposes metrics that promtool accepts', async () => {
    const { ok, text } = await promtool(['check', 'metrics'], await metrics());
    expect(ok, text).to.equal(true);
    expect(text).to.equal('');
  });

  withPromtool('has valid alert rules and a dashboard that queries only existing metrics', async () => {
    expect((await promtool(['check', 'rules', ALERTS])).text).to.contain('16 rules found');
    const queries = await dashboardQueries();
    const known = namesIn(await metrics());
    const queried = queries.join().match(/\b(?:paxosd|process|nodejs)_\w+/g) ?? [];
    const base = (name: string): string => name.replace(/_bucket$/, '');
    expect(queried.filter((name) => !known.includes(base(name)))).to.eql([]);
    const rules = queries.map((expr, i) => ({
      record: `q${i}`,
      expr: expr.replaceAll('$__rate_interval', '1m'),
    }));
    const checked = await promtool(
      ['check', 'rules', '/dev/stdin'],
      JSON.stringify({ groups: [{ name: 'all', rules }] }),
    );
    expect(checked.ok, checked.text).to.equal(true);
  });

  withPromtool('alerts when the replicated program is not running or restarts repeatedly', async () => {
    const node = (name: string, metric: string): string => `${metric}{instance="${name}",job="paxosd"}`;
    const samples = (running: number, starts: number): Map<string, number> =>
      new Map([
        ['up{instance="a",job="paxosd"}', 1],
        [node('a', 'paxosd_is_leader'), 1],
        [node('a', 'paxosd_kept_running'), running],
        [node('b', 'paxosd_kept_running'), 0],
        [node('a', 'paxosd_kept_starts_total'), starts],
      ]);
    expect(await firing(samples(1, 1))).to.eql([]);
    expect(await firing(samples(0, 1))).to.eql(['PaxosdProgramNowhere']);
    expect(await firing(samples(1, 3), samples(1, 1))).to.eql(['PaxosdProgramFails']);
  });

  withPromtool('does not count the starts that a drill has caused', async () => {
    const samples = (starts: number, crashes: number): Samples =>
      new Map([
        ['paxosd_is_leader{instance="a",job="paxosd"}', 1],
        ['paxosd_kept_starts_total{instance="a",job="paxosd"}', 1],
        ['paxosd_kept_drill_crashes_total{instance="a",job="paxosd"}', crashes],
        ['paxosd_kept_starts_total{instance="b",job="paxosd"}', starts],
        ['paxosd_kept_drill_crashes_total{instance="b",job="paxosd"}', 0],
      ]);
    expect(await firing(samples(3, 2), samples(1, 0))).to.eql([]);
    expect(await firing(samples(5, 2), samples(1, 0))).to.eql(['PaxosdProgramFails']);
  });

  withPromtool('alerts when any node reports an unhealthy backup', async () => {
    const samples = (healthy: number): Samples =>
      new Map([
        ['paxosd_is_leader{instance="a",job="paxosd"}', 1],
        ['paxosd_backup_healthy{instance="a",job="paxosd"}', 1],
        ['paxosd_backup_healthy{instance="b",job="paxosd"}', healthy],
      ]);
    expect([await firing(samples(1)), await firing(samples(0))]).to.eql([[], ['PaxosdBackupUnhealthy']]);
  });

  withPromtool('alerts before pending alarms and calls reach their limit', async () => {
    const samples = (ratio: number): Samples =>
      new Map([
        ['paxosd_is_leader{instance="a",job="paxosd"}', 1],
        ['paxosd_pending_usage_ratio{instance="a",job="paxosd"}', ratio],
        ['paxosd_pending_usage_ratio{instance="b",job="paxosd"}', 0],
      ]);
    expect([await firing(samples(0.7)), await firing(samples(0.9))]).to.eql([[], ['PaxosdPendingLimit']]);
  });

  withPromtool('alerts on a persistently slow disk, but not on a single slow flush', async () => {
    const samples = (flushes: number): Samples =>
      new Map([
        ['paxosd_is_leader{instance="a",job="paxosd"}', 1],
        ['paxosd_flush_duration_seconds_sum{instance="a",job="paxosd"}', 0.2 * flushes],
        ['paxosd_flush_duration_seconds_count{instance="a",job="paxosd"}', flushes],
      ]);
    expect(await firing(samples(2), samples(1), 8)).to.eql([]);
    expect(await firing(samples(2), samples(1))).to.eql(['PaxosdSlowDisk']);
  });

  withPromtool('alerts on a standby version after a day, or immediately if it is on the leader', async () => {
    const waiting = (leads: number): Samples =>
      new Map([
        ['paxosd_application_waits{instance="a",job="paxosd"}', 1],
        ['paxosd_is_leader{instance="a",job="paxosd"}', leads],
        ['paxosd_application_waits{instance="b",job="paxosd"}', 0],
        ['paxosd_is_leader{instance="b",job="paxosd"}', 1 - leads],
      ]);
    expect(await firing(waiting(0))).to.eql([]);
    expect(await firing(waiting(0), waiting(0), 24 * 60 + 1)).to.eql(['PaxosdVersionWaits']);
    expect(await firing(waiting(1))).to.eql(['PaxosdVersionCannotAnswer']);
  });

  withPromtool(
    'raises no alert when healthy, then alerts on a failed node and on a missing leader',
    async () => {
      const all = cluster();
      const fires = (...names: string[]): Promise<true> => {
        let last: string[] = [];
        const poll = async (): Promise<true | undefined> => {
          last = await firing(await samplesOf(all));
          return last.join() === names.join() ? true : undefined;
        };
        return eventually(`the alerts [${names.join()}]`, poll, { seen: () => last });
      };
      await fires();
      const { follower } = await all.roles();
      await follower.kill();
      await fires('PaxosdNodeDown');
      await (await all.leader()).kill();
      await fires('PaxosdNoLeader');
    },
  );
});
