import { expect } from 'chai';
import { backupCommand, timelineProblem } from '../../../src/server/backup/status.js';

describe('the advice for a backup problem', () => {
  it('names the store, without which the command fails', () => {
    for (const reason of ['diverged', 'gap', 'damaged']) {
      const { advice } = timelineProblem(reason, { url: '/mnt/backup' }) ?? {};
      expect(advice, reason).to.include('"paxosd backup --list /mnt/backup"');
    }
    expect(timelineProblem('first', { url: '/mnt/backup' })).to.equal(undefined);
  });

  it('quotes the URL for the shell, and names the encryption key', () => {
    const store = {
      url: 's3://acme/notes?endpoint=http://minio:9000&region=eu',
      key_file: '/etc/backup.key',
    };
    expect(backupCommand('--check', store)).to.equal(
      `"paxosd backup --check '${store.url}' --backup-key /etc/backup.key"`,
    );
  });
});
