import { expect } from 'chai';

import { filesBelow, read } from './source-files.js';

const STORED_FLAG = /\b(is_directory|has_tree|has_files)\b/;

describe('code base, src/keep', () => {
  const current = filesBelow('src/keep', '.ts').filter((file) => !file.startsWith('src/keep/legacy/'));

  it('derives the contents of the log from its stored flags in one file', () => {
    expect(current.filter((file) => STORED_FLAG.test(read(file)))).to.deep.equal([
      'src/keep/common/log-entries.ts',
    ]);
  });
});
