import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { VERSION } from '../../../src/common/version.js';
import { filesBelow, read, ROOT } from './source-files.js';

/** Checks that the clients and pages repeat the version in package.json. REWRITE=1 updates them. */

/** The text that precedes each occurrence of the version. */
const BEFORE = [
  // Files and images, as in: npm install paxosd-1.2.3.tgz.
  String.raw`\bpaxosd(?:-client)?[-_:]`,
  // The column RELEASE of "paxosd members".
  String.raw`:\d+ {2}(?:primary|replica|leader|follower)\b.+ {2}`,
  String.raw`"release":"`,
  // Constants and package manifests.
  String.raw`\b(?:PAXOSD_)?VERSION ?= ?"?`,
  String.raw`\bVersion = "`,
  String.raw`name = "paxosd"\nversion = "`,
  String.raw`<artifactId>paxosd-client</artifactId>\s*<version>`,
];

const NUMBER = String.raw`\d+\.\d+\.\d+`;

const REPEATED = new RegExp(`(${BEFORE.join('|')})(${NUMBER})`, 'g');

const FILES = [
  'README.md',
  'spec.md',
  ...filesBelow('docs', '.md'),
  ...filesBelow('clients', '.md', '.py', '.sh', '.go', '.java', '.xml', '.toml', '.lock'),
];

describe('code base, the version', () => {
  it('is the same wherever it is repeated', () => {
    const outdated: string[] = [];
    for (const file of FILES) {
      const text = read(file);
      const right = text.replaceAll(REPEATED, (found, before: string, version: string) => {
        if (version !== VERSION && !process.env.REWRITE) outdated.push(`${file}: ${found}`);
        return before + VERSION;
      });
      if (process.env.REWRITE && right !== text) writeFileSync(join(ROOT, file), right);
    }
    expect(outdated).to.deep.equal([]);
    // To update it: npm install --package-lock-only.
    expect(JSON.parse(read('package-lock.json'))).to.have.property('version', VERSION);
  });

  it('is not that of the Go module, because Go rejects v2 or later for a path without that suffix', () => {
    const required = FILES.flatMap((file) => read(file).match(/-require=paxosd@\S+/g) ?? []);
    expect([...new Set(required)]).to.deep.equal(['-require=paxosd@v0.0.0']);
  });

  it('is found by each pattern', () => {
    const texts = FILES.map(read);
    const isFound = (before: string): boolean => texts.some((text) => new RegExp(before + NUMBER).test(text));
    expect(BEFORE.filter((before) => !isFound(before))).to.deep.equal([]);
  });

  it('is newer than the last release exactly if there are unreleased changes', () => {
    const [, unreleased = '', newest = ''] = /^([^]*?)^## \[(\d[^\]]+)\]/m.exec(read('CHANGELOG.md')) ?? [];
    const is_newer = VERSION.localeCompare(newest, 'en', { numeric: true }) > 0;
    expect(is_newer, `${VERSION} after ${newest}`).to.equal(unreleased.includes('\n- '));
  });
});
