import { expect } from 'chai';

import { filesBelow, read } from './source-files.js';
import { denseStatements } from './statements.js';

describe('code base, statements', () => {
  it('that do several things are detected', () => {
    const dense = [
      'f((a = 1));',
      'a = b = 1;',
      'const [a, b] = [c, d];',
      '[a, b] = [1, 2];',
      'f(), g();',
      'if (++a < b) f();',
    ];
    for (const text of dense) expect(denseStatements('x.ts', text), text).to.have.length(1);
    const plain = '[a, b] = [b, a]; const [c] = [...d]; f(() => (a = 1)); for (a = 0; ; a += 2);';
    expect(denseStatements('x.ts', plain)).to.deep.equal([]);
  });

  it('do one thing each, outside the tests', () => {
    const files = ['src', 'tools', 'clients/typescript', 'bench'].flatMap((top) =>
      filesBelow(top, '.ts', '.tsx'),
    );
    expect(files.flatMap((file) => denseStatements(file, read(file)))).to.deep.equal([]);
  });
});
