import { mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { expect } from 'chai';
import { memberList } from '../../../src/cluster/members/member-list.js';
import { NOTHING_REPORTED } from '../../../src/cluster/members/peer-state.js';
import type { Problem } from '../../../src/server/monitoring/problem.js';
import { problemsOf } from '../../../src/server/monitoring/problems.js';
import { readReport } from '../../../src/server/monitoring/self-report.js';
import { UnitWatch } from '../../../src/server/monitoring/unit-watch.js';
import { OneAgent } from '../../support/one-agent.js';
import { useTempDirectory } from '../../support/temp-directory.js';

const IN_UNIT = '0::/system.slice/system-paxosd.slice/paxosd@notes.service\n';

describe("a node's unit", () => {
  const directory = useTempDirectory();

  async function watchIn(cgroup: string, parent = 1): Promise<UnitWatch> {
    mkdirSync(`${directory()}/proc/self`, { recursive: true });
    writeFileSync(`${directory()}/proc/self/cgroup`, cgroup);
    const watch = new UnitWatch(`${directory()}/`, parent);
    await watch.start();
    return watch;
  }

  it('is disabled while no lasting link starts it', async () => {
    const watch = await watchIn(IN_UNIT);
    const isDisabledWith = async (top: string): Promise<boolean> => {
      const wants = `${directory()}/${top}/systemd/system/multi-user.target.wants`;
      mkdirSync(wants, { recursive: true });
      symlinkSync('/lib/systemd/system/paxosd@.service', `${wants}/paxosd@notes.service`);
      await watch.check();
      rmSync(wants, { recursive: true });
      return watch.is_disabled;
    };
    expect(watch).to.include({ unit: 'paxosd@notes', is_disabled: true });
    expect([await isDisabledWith('etc'), await isDisabledWith('run')]).to.eql([false, true]);
  });

  it('is unknown in a container, in another unit, and below another process', async () => {
    const unknown = { unit: undefined, is_disabled: false };
    for (const cgroup of ['0::/\n', '0::/system.slice/docker.service\n']) {
      expect(await watchIn(cgroup)).to.include(unknown);
    }
    expect(await watchIn(IN_UNIT, 4711)).to.include(unknown);
  });

  /** Returns the problem that member 1 finds with these reports, while member 3 is silent. */
  function problemOf(
    wanted: string,
    reports: readonly object[],
    host = (id: number) => `db${id}`,
  ): Problem | undefined {
    const peerState = (index: number) => ({
      ...NOTHING_REPORTED,
      is_present: index !== 2,
      refusal: undefined,
      idle_ms: 0,
      behind: 0,
    });
    const list = memberList(new OneAgent(0, 3).lead().state, peerState, undefined);
    const members = list.members.map((member) => ({
      ...member,
      address: `${host(member.id)}:700${member.id}`,
    }));
    const problems = problemsOf({
      list: { ...list, members },
      reports: new Map(
        reports.map((report, i) => [i + 1, readReport(JSON.stringify({ member: i + 1, ...report }))!]),
      ),
      refusalOf: () => undefined,
      leader_timeout_ms: 400,
      has_key: false,
    });
    return problems.find(({ code }) => code === wanted);
  }

  it('is a problem of the cluster if it is disabled', () => {
    const unit = 'paxosd@notes';
    expect(problemOf('unit-disabled', [{ unit }, { unit }])).to.equal(undefined);
    expect(problemOf('unit-disabled', [{ unit }, { unit, is_unit_disabled: true }])).to.include({
      text: 'Node 2 would not start after a reboot, because paxosd@notes is disabled.',
      command: 'systemctl enable paxosd@notes',
    });
  });

  it('offers a restart of an unreachable node, and never its replacement, as the command to copy', () => {
    const command = (unit?: string): string | undefined => problemOf('member-absent', [{ unit }])?.command;
    expect([command('paxosd@notes'), command()]).to.eql(['systemctl restart paxosd@notes', undefined]);
  });

  it('selects the remedy for a lost machine', () => {
    const remedy = (unit: string | undefined, host?: () => string): string | undefined =>
      problemOf('member-absent', [{ unit }], host)?.advice;
    expect(remedy('paxosd@notes')).to.include('paxosd setup notes --replace db3');
    for (const unit of [undefined, 'paxosd', 'paxosd@a; b']) {
      expect(remedy(unit)).to.include('paxosd replace 3');
    }
    expect(remedy('paxosd@notes', () => 'db')).to.include('paxosd replace 3');
  });
});
