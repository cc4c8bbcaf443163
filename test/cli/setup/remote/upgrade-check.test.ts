import { expect } from 'chai';
import { obstaclesInStatus } from '../../../../src/cli/setup/remote/upgrade-check.js';

/** test/system/package/cluster-commands.test.ts runs the whole check, under systemd. */
describe('the check of a running node before an upgrade', () => {
  const obstacles = (status: object): string => obstaclesInStatus(status, [], new Map()).join();

  it('accepts a healthy node, also with a stray file beside its data', () => {
    expect(obstacles({})).to.equal('');
    expect(obstacles({ kept: { bytes: 1, unreplicated: { databases: [], files: ['/srv/log'] } } })).to.equal(
      '',
    );
  });

  it('names a failing backup, unless no response waits for it', () => {
    const withBackup = (backup: object, values = new Map<string, string[]>()): string =>
      obstaclesInStatus({ backup } as object, ['backup'], values).join();
    const behind = { timeline: 't', lag_ms: 60_000 };
    expect(withBackup(behind)).to.include('waits for its backup');
    expect(withBackup(behind, new Map([['backup-async', ['true']]]))).to.equal('');
    expect(withBackup({ timeline: 't', lag_ms: 0 })).to.equal('');
  });

  it('names data outside the replicated directory', () => {
    const unreplicated = { databases: ['/srv/a.db'], files: ['/srv/b.json'] };
    expect(obstacles({ kept: { bytes: 1, unreplicated } })).to.include('in /srv/a.db is not replicated');
    expect(obstacles({ kept: { bytes: 0, unreplicated } })).to.include('/srv/a.db, /srv/b.json');
  });

  it('names pending alarms and calls that fit only the earlier default of their limit', () => {
    const pending = (mib: number, limit_mib: number, values = new Map<string, string[]>()): string => {
      const alarms = { pending_bytes: mib * 2 ** 20, max_pending_bytes: limit_mib * 2 ** 20 };
      return obstaclesInStatus({ alarms } as object, [], values).join();
    };
    expect(pending(70, 256)).to.include('"max-pending-bytes: 268435456"');
    expect(pending(60, 256)).to.include('refuses writes');
    expect(pending(10, 256)).to.equal('');
    expect(pending(70, 256, new Map([['max-pending-bytes', ['268435456']]]))).to.equal('');
    expect(pending(70, 512), 'a limit from the environment').to.equal('');
    expect(pending(60, 64), 'a node that already has the new default').to.equal('');
  });

  it('names doubtful snapshots, and an unfinished rollout', () => {
    expect(obstaclesInStatus({}, ['app-snapshot'], new Map()).join()).to.include('a restart could lose data');
    expect(obstacles({ rollout: { state: 'ready' } })).to.include('Finish that rollout');
  });
});
