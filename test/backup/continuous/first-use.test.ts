import { expect } from 'chai';

import { agentIndex } from '../../../src/core/types/ids.js';
import { NodeBackup, type NodeBackupOptions } from '../../../src/server/backup/node-backup.js';
import { readBackupNote, writeBackupNote } from '../../../src/server/backup/note.js';
import { OneAgent } from '../../support/one-agent.js';
import { useTempDirectory } from '../../support/temp-directory.js';

describe('continuous backup: the first use of a store', () => {
  const data_dir = useTempDirectory();

  it('prevents a start without the backup, unless that is confirmed', async () => {
    await writeBackupNote(data_dir(), { url: 's3://acme/notes' });
    const open = (flags: object): Promise<string> => {
      const options = { data_dir: data_dir(), ...flags };
      const backup = new NodeBackup({ state: new OneAgent(0, 3).state, options } as NodeBackupOptions);
      return backup.open().then(() => 'opened', String);
    };
    expect(await open({})).to.include('was backed up to s3://acme/notes');
    expect([await open({ backup_off: true }), await open({ witness: true })]).to.eql(['opened', 'opened']);
  });

  it('stays recorded if a greeting arrives while the node starts', async () => {
    const note = { url: 's3://acme/notes', timeline: 'earlier', was_interrupted: true };
    await writeBackupNote(data_dir(), note);
    const { state } = new OneAgent(0, 3);
    Object.assign(state.election, { leader: agentIndex(1), confirmed: true });
    const options = { data_dir: data_dir(), backup: { url: note.url, retain_ms: Infinity } };
    const backup = new NodeBackup({ state, options, now_ms: () => 0 } as NodeBackupOptions);
    const opened = backup.open();
    backup.greeted(agentIndex(1), {});
    await opened;
    await backup.stop();
    expect(await readBackupNote(data_dir())).to.deep.equal(note);
  });
});
