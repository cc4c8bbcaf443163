import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { parseLocation } from '../../src/object-store/location.js';
import { placementOf } from '../../src/server/backup/placement.js';
import { useTempDirectory } from '../support/temp-directory.js';

describe('the placement of a backup', () => {
  const directory = useTempDirectory();

  it('exposes a bucket address that was taken for a directory', async () => {
    const { url } = parseLocation(join(directory(), 's3//acme/notes'));
    mkdirSync(url, { recursive: true });
    expect(await placementOf(url, directory())).to.equal('same-device');
  });

  it('recognizes another local file system', async () => {
    expect(await placementOf('/dev/shm', '/')).to.equal('same-machine');
  });

  it('is unknown for a bucket, a missing directory and an unlisted file system', async () => {
    for (const url of ['s3://acme/notes', join(directory(), 'missing'), '/proc']) {
      expect(await placementOf(url, directory()), url).to.equal(undefined);
    }
  });
});
