import { expect } from 'chai';
import { readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

import { CredentialSource } from '../../src/object-store/credentials.js';
import { describeError } from '../../src/common/errors.js';
import { useTempDirectory } from '../support/temp-directory.js';

const MINUTE_MS = 60_000;

describe('temporary S3 credentials', () => {
  const directory = useTempDirectory();
  let now_ms: number;
  let source: CredentialSource;
  const issue = (AccessKeyId: string, minutes: number): Promise<void> => {
    const Expiration = new Date(now_ms + minutes * MINUTE_MS).toISOString();
    const fields = { AccessKeyId, SecretAccessKey: 's', SessionToken: 't', Expiration };
    return writeFile(join(directory(), 'issued'), JSON.stringify(fields));
  };
  const id = (): Promise<string> => source.get().then(({ accessKeyId }) => accessKeyId, describeError);
  const runs = async (): Promise<number> => (await readFile(join(directory(), 'runs'))).length;

  beforeEach(() => {
    now_ms = Date.parse('2027-01-12T09:00:00Z');
    const command = `/bin/sh -c 'cd ${directory()} && echo >> runs && /bin/cat issued'`;
    source = new CredentialSource({ PAXOSD_S3_CREDENTIALS_COMMAND: command }, () => now_ms);
  });

  it('runs the command once for concurrent requests, and again before the credentials expire', async () => {
    await issue('first', 3);
    expect(await Promise.all([id(), id(), id()])).to.deep.equal(['first', 'first', 'first']);
    expect(await runs()).to.equal(1);
    await issue('second', 60);
    now_ms += 1.9 * MINUTE_MS;
    expect(await id()).to.equal('first');
    now_ms += 0.2 * MINUTE_MS;
    expect(await id()).to.equal('second');
  });

  it('does not run the command for every request while it returns credentials that expire soon', async () => {
    await issue('short', 0.5);
    expect([await id(), await id(), await runs()]).to.deep.equal(['short', 'short', 1]);
  });

  it('uses valid credentials while the command fails, and reports the failure once they expire', async () => {
    await issue('first', 15);
    await id();
    await rm(join(directory(), 'issued'));
    now_ms += 10 * MINUTE_MS;
    expect([await id(), await id(), await runs()]).to.deep.equal(['first', 'first', 2]);
    now_ms += 5 * MINUTE_MS;
    expect(await id()).to.include('failed with status 1');
  });

  it('retains valid credentials if the store rejects a request while the command fails', async () => {
    await issue('first', 15);
    const first = await source.get();
    await rm(join(directory(), 'issued'));
    expect(await source.renew(first)).to.equal(false);
    expect(await id()).to.equal('first');
    await issue('second', 15);
    expect(await source.renew(first)).to.equal(true);
    expect(await id()).to.equal('second');
  });
});
