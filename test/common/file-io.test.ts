import { expect } from 'chai';
import { randomBytes } from 'node:crypto';
import { closeSync, openSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import {
  pathExists,
  readFully,
  readFullySync,
  writeFully,
  writeFullySync,
} from '../../src/common/file-io.js';
import { useSystemFaults } from '../support/system-faults.js';
import { useTempDirectory } from '../support/temp-directory.js';

describe('file reads and writes', () => {
  const faults = useSystemFaults();
  const bytes = randomBytes(1_000);
  const directory = useTempDirectory();
  let path: string;
  let fd: number;

  beforeEach(() => {
    path = join(directory(), 'file');
    fd = openSync(path, 'w+');
  });
  afterEach(() => closeSync(fd));

  for (const offset of [0, null]) {
    for (const read of [readFully, readFullySync]) {
      it(`${read.name} continues after short counts until the end of the file, at offset ${offset}`, async () => {
        writeFileSync(path, bytes);
        const buffer = Buffer.alloc(1_100);
        faults().arm({ kind: 'short', is_lasting: true, skipped: 0 });
        expect(await read(fd, buffer, offset)).to.equal(bytes.length);
        expect(buffer.subarray(0, bytes.length)).to.deep.equal(bytes);
        expect(faults().failures).to.be.above(2);
      });
    }

    for (const write of [writeFully, writeFullySync] as const) {
      it(`${write.name} continues after short counts, at offset ${offset}`, async () => {
        faults().arm({ kind: 'short', is_lasting: true, skipped: 0 });
        await write(fd, bytes, offset);
        expect(faults().failures).to.be.above(2);
        expect(readFileSync(path)).to.deep.equal(bytes);
      });
    }
  }

  it('reports the error that follows a short count', async () => {
    writeFileSync(path, bytes);
    faults().arm({ kind: 'EIO', is_lasting: false, skipped: 1 });
    expect(() => readFullySync(fd, Buffer.alloc(1_100), 0)).to.throw('EIO');
    faults().arm({ kind: 'EIO', is_lasting: false, skipped: 1 });
    expect(await readFully(fd, Buffer.alloc(1_100), 0).catch(String)).to.include('EIO');
  });

  it('distinguishes a missing file from one that cannot be examined', () => {
    expect([path, `${path}.other`, `${path}/child`].map(pathExists)).to.deep.equal([true, false, false]);
    faults().arm({ kind: 'EIO', is_lasting: false, skipped: 0 });
    expect(() => pathExists(path)).to.throw('EIO');
  });
});
