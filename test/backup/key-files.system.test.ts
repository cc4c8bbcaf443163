import { expect } from 'chai';
import { mkdir, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';

import { readBackupKey } from '../../src/backup/continuous/envelope.js';
import { infoKey, newTimelineId } from '../../src/backup/continuous/layout.js';
import { CredentialSource } from '../../src/object-store/credentials.js';
import { describeError } from '../../src/common/errors.js';
import { paxosd, PROJECT, runToEnd } from '../support/process.js';
import { useTempDirectory } from '../support/temp-directory.js';
import { textVariants, utf16Variants } from '../support/text-variants.js';

const SECRET = '0123456789abcdef'.repeat(2);

describe('the files with the backup key and the S3 credentials', () => {
  const directory = useTempDirectory();
  let file: string;
  beforeEach(() => {
    file = join(directory(), 'secret');
  });

  async function keyIn(contents: string | Buffer): Promise<string> {
    await writeFile(file, contents);
    return readBackupKey(file).then((key) => String(key?.secret), describeError);
  }

  async function credentialsIn(contents: string | Buffer): Promise<string> {
    await writeFile(file, contents);
    const source = new CredentialSource({ PAXOSD_S3_CREDENTIALS_FILE: file });
    return source.get().then((found) => `${found.accessKeyId} ${found.secretAccessKey}`, describeError);
  }

  it('yield the same key however an editor has saved it', async () => {
    for (const [name, text] of Object.entries(
      textVariants(`# notes, 2027\n\n${SECRET}\n  # keep a copy\n`),
    )) {
      expect(await keyIn(text), name).to.equal(SECRET);
    }
    expect(await keyIn(`#${SECRET}\n`)).to.equal(`#${SECRET}`);
    expect(await keyIn(`${SECRET}\n${SECRET}\n`))
      .to.include('must be one line')
      .and.not.include(SECRET);
  });

  it('yield the same credentials with quotes, export and comments', async () => {
    for (const text of [
      'export AWS_ACCESS_KEY_ID="id"\nexport AWS_SECRET_ACCESS_KEY=\'a#b;c=\' # rotated in May\n',
      '[default] # notes\naws_access_key_id = id ; backup\naws_secret_access_key = a#b;c=\n',
    ]) {
      for (const [name, variant] of Object.entries(textVariants(text))) {
        expect(await credentialsIn(variant), name).to.equal('id a#b;c=');
      }
    }
  });

  it('are refused in UTF-16', async () => {
    for (const [name, bytes] of Object.entries(utf16Variants(`${SECRET}\n`))) {
      for (const read of [keyIn, credentialsIn]) {
        expect(await read(bytes), name).to.include('is not UTF-8 text');
      }
    }
  });

  it('are not named in an error if the name may be the backup key itself', async () => {
    const error = await readBackupKey(join(directory(), SECRET)).catch(describeError);
    expect(error).to.include('ENOENT').and.not.include(SECRET);
  });

  it("are taken from a node's settings to list or check a backup", async function () {
    this.timeout(180_000);
    await runToEnd([
      'tar',
      '-xzf',
      `${PROJECT}test/backup/fixtures/0.6.0-database.tar.gz`,
      '-C',
      directory(),
    ]);
    const key = join(directory(), 'key');
    const env = { PAXOSD_DATA_DIR: join(directory(), 'node'), PAXOSD_BACKUP_KEY: key };
    const backup = (...words: string[]): ReturnType<typeof runToEnd> =>
      runToEnd(paxosd('backup', ...words, join(directory(), 'store')), { env });
    for (const flag of ['--list', '--check']) {
      const { stdout, stderr } = await backup(flag);
      expect(stdout, stderr).to.include('restorable');
    }
    expect((await backup('--list', '--backup-key', file)).stderr).to.include('cannot read the backup key');
  });

  it('cause the advice to create a key only if the store has no backup', async () => {
    const store = join(directory(), 'backup');
    const errorOf = async (...words: string[]): Promise<string> =>
      (await runToEnd(paxosd(...words, '--data-dir', join(directory(), 'data'), '--backup-key', file)))
        .stderr;
    await mkdir(store);
    expect(await errorOf('start', '--backup-to', store)).to.include('Create a key');
    const description = join(store, infoKey(newTimelineId(Date.now())));
    await mkdir(dirname(description));
    await writeFile(description, '');
    expect(await errorOf('start', '--backup-to', store)).to.include('needs its original key');
    expect(await errorOf('restore', store, '--listen', '127.0.0.1:1'))
      .to.include('cannot read the backup key')
      .and.not.include('Create');
  });
});
