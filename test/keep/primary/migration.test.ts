import { expect } from 'chai';
import type { ReplicationPeers } from '../../../src/cluster/program/node/replication-peers.js';
import { NO_EPOCH, type LogContents } from '../../../src/keep/common/log-entries.js';
import { NO_UPGRADE } from '../../../src/keep/legacy/mixed-cluster.js';
import { Candidates } from '../../../src/keep/primary/candidates.js';
import { Migration } from '../../../src/keep/primary/migration.js';
import { chooseMode, type Mode } from '../../../src/keep/program/files/mode.js';

function newMigration(mode: Mode, contents: LogContents = 'databases'): Migration {
  return new Migration({
    databases: { paths: [], restore: () => Promise.resolve(true), removeMarkers: () => undefined },
    directory: { report: 'empty', shown_path: 'data' },
    self: () => 1,
    contents: () => contents,
    epochMode: () => mode,
    log: () => undefined,
  });
}

describe('keep, the migration from --keep FILE to --keep DIR', () => {
  it('is needed only by a node with both flags whose log has databases', () => {
    const contents = ['empty', 'changesets', 'databases', 'directory'] as const;
    expect(contents.map((one) => chooseMode('both', one))).to.deep.equal([
      'directory',
      'databases',
      'databases',
      'directory',
    ]);
    expect(contents.map((one) => newMigration('directory', one).report(true))).to.deep.equal([
      'empty',
      'copying',
      'copying',
      'empty',
    ]);
  });

  it('is not repeated immediately after an interruption', async () => {
    const source = { node: 2, role: 'voter', session: 9, idle_ms: 0, directory: 'adopt' };
    const peers = {
      self: 1,
      leader_timeout_ms: 400,
      voters: 1,
      members: [source],
      raiseFormat: () => undefined,
    };
    const candidates = new Candidates(peers as unknown as ReplicationPeers, () => undefined);
    const migration = newMigration('databases');
    const targets: number[] = [];
    const switchover = Promise.resolve();
    const poll = (): void =>
      migration.poll(candidates, ({ node }) => {
        targets.push(node);
        return switchover;
      });
    poll();
    poll();
    expect(targets, 'one switchover at a time').to.deep.equal([2]);
    await switchover;
    source.directory = 'copying';
    candidates.eligible({ ...NO_EPOCH, node: 2, has_files: true, is_directory: true });
    source.directory = 'adopt';
    poll();
    expect(targets).to.deep.equal([2]);
    expect(migration.wait).to.include('interrupted');
  });

  it('is abandoned after three interrupted copies', async () => {
    const migration = newMigration('directory');
    const reports = [];
    for (const epoch of [2, 4, 6]) {
      await migration.beginCopy(epoch, NO_UPGRADE);
      migration.endEpoch();
      reports.push(migration.report(false));
    }
    expect(reports).to.deep.equal(['empty', 'empty', undefined]);
  });
});
