import { expect } from 'chai';
import { filesBelow, read } from './source-files.js';

/** The linter restricts the imports from `node:fs`, but cannot see the methods of a FileHandle. */
const USES_HANDLE = /import [^;]*\b(?:open|FileHandle)\b[^;]*from 'node:fs\/promises'/;
const PLAIN_TRANSFER = /\.(?:read|readv|readFile|write|writev)\(/;

describe('code base, file handles', () => {
  it('are read and written only through src/common/file-io.ts', () => {
    const users = filesBelow('src', '.ts').filter((file) => USES_HANDLE.test(read(file)));
    expect(users).to.not.deep.equal([]);
    expect(users.filter((file) => PLAIN_TRANSFER.test(read(file)))).to.deep.equal([]);
  });
});
