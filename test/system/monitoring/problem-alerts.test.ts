import { expect } from 'chai';
import { PROBLEM_CODES } from '../../../src/server/monitoring/problems.js';
import { readText } from '../../project/docs/markdown.js';
import { TEST_TIMEOUT_MS } from '../../support/cluster-hooks.js';
import { firing, firingFor, withPromtool } from './promtool.js';

const TARGET = 'instance="a",job="paxosd"';
const problem = (code: string, count = 1): [string, number] => [
  `paxosd_problems{code="${code}",${TARGET}}`,
  count,
];

describe('monitoring: alerts for problems', function () {
  this.timeout(TEST_TIMEOUT_MS);

  withPromtool('alerts on a lasting problem with any code, but not on a brief one', async () => {
    const samples = new Map([problem('of-a-later-release')]);
    expect(await firing(samples, samples, 4)).to.eql([]);
    expect(await firing(samples, samples, 7)).to.eql(['PaxosdProblem']);
    expect(await firing(new Map(PROBLEM_CODES.map((code) => problem(code, 0))))).to.eql([]);
  });

  withPromtool('omits only the problems for which a specific alert fires', async () => {
    const samples = new Map([problem('backup')]);
    expect(await firing(samples)).to.eql(['PaxosdProblem']);
    samples.set(`paxosd_backup_healthy{${TARGET}}`, 0);
    expect(await firing(samples)).to.eql(['PaxosdBackupUnhealthy']);
    samples.set(...problem('no-failover'));
    expect(await firing(samples)).to.eql(['PaxosdBackupUnhealthy', 'PaxosdProblem']);
  });

  withPromtool(
    'reports the problem, and no missing leader, if only the leader cannot be scraped',
    async () => {
      const samples = new Map([problem('link-broken'), [`paxosd_is_leader{${TARGET}}`, 0]]);
      expect(await firing(samples.set(`paxosd_ready{${TARGET}}`, 1))).to.eql(['PaxosdProblem']);
      expect(await firing(samples.set(`paxosd_ready{${TARGET}}`, 0))).to.eql(['PaxosdNoLeader']);
    },
  );

  withPromtool(
    'alerts once if all nodes of a job are down or have disappeared, under any job name',
    async () => {
      const node = (
        job: string,
        instance: string,
        ready: string,
        up: string,
      ): Parameters<typeof firingFor>[0] => [
        { series: `paxosd_ready{instance="${instance}",job="${job}"}`, values: `1x3 ${ready}` },
        { series: `up{instance="${instance}",job="${job}"}`, values: `1x3 ${up}` },
      ];
      const healthy = node('other', 'b', '1x20', '1x20');
      for (const job of ['paxosd', 'billing']) {
        const gone = node(job, 'a', 'stale', 'stale');
        expect(await firingFor([...gone, ...healthy])).to.eql(['PaxosdClusterMissing']);
        expect(await firingFor([...gone, ...node(job, 'b', '1x20', '1x20')])).to.eql([]);
      }
      expect(await firingFor(node('billing', 'a', 'stale', '0x20'))).to.eql(['PaxosdClusterMissing']);
      expect(await firingFor(node('paxosd', 'a', 'stale', '0x20'))).to.eql(['PaxosdNoLeader']);
    },
  );

  withPromtool('alerts if no node has passed an audit for two days, unless none ever has', async () => {
    const DAY_MIN = 24 * 60;
    // The clock of promtool starts at 0.
    const after = (minutes: number, ...values: string[]): Promise<string[]> =>
      firingFor(
        values.map((value, i) => ({
          series: `paxosd_audit_equal_timestamp_seconds{instance="${i}",job="paxosd"}`,
          values: `${value}x${minutes}`,
        })),
        minutes,
      );
    expect(await after(2 * DAY_MIN - 10, '1+0')).to.eql([]);
    expect(await after(2 * DAY_MIN + 10, '1+0', '0+0')).to.eql(['PaxosdAuditOverdue']);
    expect(await after(2 * DAY_MIN + 10, '1+0', '1+60')).to.eql([]);
    expect(await after(2 * DAY_MIN + 10, '0+0')).to.eql([]);
  });

  it('documents every code, and labels the rules only with existing codes', () => {
    const page = readText('docs/appendix/problem-codes.md');
    expect(PROBLEM_CODES.filter((code) => !page.includes(`\`${code}\``))).to.eql([]);
    const labels = readText('docs/monitoring/alerts.yaml').match(/(?<=code: )[\w-]+/g);
    expect(PROBLEM_CODES).to.include.members(labels!);
  });
});
