import { expect } from 'chai';

import { filesBelow, read } from './source-files.js';

/** A version such as 0.4.0 that is not part of an IP address, or a phrase such as "earlier releases". */
const RELEASE = /(?<![\d.])0\.\d+\.\d+(?!\.?\d)|\b(earlier|older|old|previous)[\s*/]+releases?\b/i;
const STORED_FLAG = /\b(is_directory|has_tree|has_files)\b/;

describe('code base, src/keep', () => {
  const files = filesBelow('src/keep', '.ts');
  const current = files.filter((file) => !file.startsWith('src/keep/legacy/'));

  it('mentions earlier releases only in legacy', () => {
    const samples = ['as in 0.4.0.', 'an earlier\n * release', '127.0.0.1', '0.0.0.0'];
    expect(samples.map((text) => RELEASE.test(text))).to.deep.equal([true, true, false, false]);
    expect(current.filter((file) => RELEASE.test(read(file)))).to.deep.equal([]);
  });

  it('derives the contents of the log from its stored flags in one file', () => {
    expect(current.filter((file) => STORED_FLAG.test(read(file)))).to.deep.equal([
      'src/keep/common/log-entries.ts',
    ]);
  });

  it('starts each file with a comment', () => {
    expect(files.filter((file) => !read(file).startsWith('/**'))).to.deep.equal([]);
  });
});
