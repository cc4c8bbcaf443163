import { expect } from 'chai';

import {
  declarationsOf,
  isPublicField,
  isRetiredFile,
  isRetiredIdentifier,
  namedFiles,
  publicNamesOf,
  retiredNames,
} from './retired-names.js';
import { checkedFiles, countWords, isOverLimit } from './wording.js';

describe('wording (CONTRIBUTING.md, "Writing")', function () {
  // Parses every source file.
  this.timeout(60_000);

  it('is counted in comments and messages, but not in identifiers or code spans', () => {
    // Interpolated, so that this file passes the check.
    const word = 'said';
    const text = `/** It goes\n * on without \`${word}\`. */\nconst ${word} = f('${word}', \`it ${word} \${x} so\`);`;
    expect(countWords('a.ts', text)).to.deep.equal({ words: 7, markers: ['goes on', word] });
    expect(countWords('a.py', `${word} = "${word}"  # It ${word}.`).markers).to.deep.equal([word]);
    expect(countWords('a.go', `${word} := "it ${word}" // ${word}`).markers).to.deep.equal([word, word]);
    expect(countWords('a.md', `${word} so.\n\`\`\`\n${word}\n\`\`\`\n`).markers).to.deep.equal([word]);
  });

  it('allows ten marker words per thousand, and two in a short file', () => {
    const markers = (count: number): string[] => Array.from({ length: count }, () => 'say');
    expect(isOverLimit({ words: 20, markers: markers(2) })).to.equal(false);
    expect(isOverLimit({ words: 20, markers: markers(3) })).to.equal(true);
    expect(isOverLimit({ words: 1000, markers: markers(10) })).to.equal(false);
    expect(isOverLimit({ words: 1000, markers: markers(11) })).to.equal(true);
  });

  it('is within the limit in every page and source file', () => {
    const files = checkedFiles();
    expect(files).to.include.members([
      'README.md',
      'src/core/agent.ts',
      'clients/go/client.go',
      'test/support/project.ts',
    ]);
    expect(files.filter((file) => isOverLimit(countWords(file)))).to.deep.equal([]);
  });
});

describe('retired names (retired-names.txt)', function () {
  this.timeout(60_000);
  const retired = retiredNames();

  it('are recognized in directories and in the file name style of each language', () => {
    const names = new Set(['black-box']);
    const files = ['src/black-box.ts', 'src/black-box/a.ts', 'clients/black_box.py', 'clients/BlackBox.java'];
    expect(files.filter((file) => !isRetiredFile(file, names))).to.deep.equal([]);
    expect(isRetiredFile('src/black-box-reader.ts', names)).to.equal(false);
  });

  it('are compared with the exports of each language', () => {
    const script = 'const a = 1; export { a as B }; export type C = 1; export function d() {}';
    expect(publicNamesOf('a.ts', script)).to.have.members(['B', 'C', 'd']);
    expect(publicNamesOf('a.py', 'class A:\n  x = 1\ndef b(): pass\nC = A')).to.have.members(['A', 'b', 'C']);
    expect(publicNamesOf('a.go', 'type A int\nfunc B() {}\nfunc c() {}')).to.have.members(['A', 'B']);
    expect(publicNamesOf('a.rs', 'pub struct A;\npub fn b() {}\nfn c() {}')).to.have.members(['A', 'b']);
    expect(publicNamesOf('A.java', 'public final class A {}\nclass B {}')).to.have.members(['A']);
  });

  it('are not used as file names', () => {
    expect(retired).to.include('vigil');
    expect(namedFiles()).to.include.members(['src/core/agent.ts', 'clients/go/client.go']);
    expect(namedFiles().filter((file) => isRetiredFile(file, retired))).to.deep.equal([]);
  });

  it('are not exported', () => {
    const found = namedFiles().flatMap((file) =>
      publicNamesOf(file)
        .filter((name) => retired.has(name))
        .map((name) => `${file}: ${name}`),
    );
    expect(found).to.deep.equal([]);
  });

  it('are compared with every kind of declaration, but not with uses', () => {
    const script = `import { no1 } from 'm';
      const a = { no2: 1 }, [b, ...c] = [], { no3, no4: d = 1 } = a;
      function e<F>(g: (h: 1) => void) { try {} catch (i) {} }
      class J { #k = (l: 1) => no5.no6; m(n: 1) {} }
      interface O { p: 1; q(r: 1): void }`;
    const names = declarationsOf('a.ts', script).map(({ name }) => name);
    expect(names.sort((a, b) => a.localeCompare(b)).join('')).to.equal('abcdeFghiJklmnOpqr');
  });

  it('are recognized as a word of an identifier, in any case style', () => {
    const names = ['reign', 'onReign', 'MAX_REIGNS', 'last_told', 'Vigil'];
    expect(names.filter((name) => !isRetiredIdentifier(name, retired))).to.deep.equal([]);
    expect(['foreign', 'lifetime', 'due'].filter((name) => isRetiredIdentifier(name, retired))).to.deep.equal(
      [],
    );
  });

  it('are not declared, except as a public field where its format is defined', () => {
    const field = { name: 'wishes', is_member: true };
    expect(isPublicField('src/snapshots/text.ts', field)).to.equal(true);
    expect(isPublicField('src/snapshots/text.ts', { ...field, is_member: false })).to.equal(false);
    expect(isPublicField('src/core/agent.ts', field)).to.equal(false);

    const scripts = namedFiles().filter((file) => /^(?!clients\/).*\.(tsx?|js)$/.test(file));
    const found = scripts.flatMap((file) =>
      declarationsOf(file)
        .filter((one) => isRetiredIdentifier(one.name, retired) && !isPublicField(file, one))
        .map(({ name }) => `${file}: ${name}`),
    );
    expect(found).to.deep.equal([]);
  });
});
