import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { expect } from 'chai';
import { filesBelow as sourcesBelow } from '../codebase/source-files.js';
import { anchors, codeSpans, linkTargets, markdownFiles, readText, section, tableRows } from './markdown.js';

/** Describes a broken link in `file`. Returns undefined for a valid or external link. */
function faultOf(file: string, target: string): string | undefined {
  if (/^[a-z]+:/.test(target)) return undefined;
  const [path = '', anchor] = target.split('#');
  const full = path === '' ? file : join(dirname(file), path);
  if (!existsSync(full)) return `${file}: ${target} does not exist`;
  if (anchor === undefined || anchors(readText(full)).has(anchor)) return undefined;
  return `${file}: ${target} names no heading`;
}

/** The pages that name source files. Tutorials name the reader's files instead. */
const NAMING_FILES = [
  'README.md',
  'CONTRIBUTING.md',
  'tools/README.md',
  'test/testing.md',
  'test/system/faults/README.md',
  ...markdownFiles('docs'),
].filter((page) => !page.endsWith('tutorial.md'));

function filesBelow(directory: string): string[] {
  return readdirSync(directory, { recursive: true, withFileTypes: true }).map((entry) => entry.name);
}

const SOURCE_DIRECTORIES = ['src', 'tools', 'schema', 'clients', 'examples', 'bench', 'scripts', 'docs'];
const SOURCE_ENDINGS = '.ts .tsx .js .py .go .rs .java .sh .json .yaml .txt .service'.split(' ');

/** The citations in a comment or message that name no page or no heading, as in `docs/a.md#b`, `docs/a.md, "B"` or `"B" in docs/a.md`. */
function brokenCitations(text: string): string[] {
  const joined = text
    .replace(/\n\s*(?:\*|\/\/|#)?\s*/g, ' ')
    .replace(/"([A-Z][^"]+)" (?:in|of) (docs\/[\w/-]+\.md)/g, '$2, "$1"');
  return [...joined.matchAll(/\b(docs\/[\w/-]+\.md)(?:#([\w-]+)|, "([^"]+)")?/g)].flatMap(
    ([, page = '', anchor, title]) => {
      const [heading] = title === undefined ? [anchor] : anchors(`# ${title}`);
      return faultOf('.', heading === undefined ? page : `${page}#${heading}`) ?? [];
    },
  );
}

describe('the documentation', () => {
  it('detects broken citations', () => {
    expect(brokenCitations('docs/README.md#manual and (docs/reference/limits.md,\n * "Exit codes")')).to.eql(
      [],
    );
    expect(brokenCitations('docs/none.md, docs/README.md#none, docs/README.md, "None"')).to.have.length(3);
    expect(brokenCitations('"None" in docs/README.md, "Manual" in docs/README.md')).to.have.length(1);
  });

  it('has every page and heading that a comment or message cites', () => {
    const files = SOURCE_DIRECTORIES.flatMap((directory) => sourcesBelow(directory, ...SOURCE_ENDINGS));
    expect(files).to.include('src/driver/driver.ts');
    const broken = files.flatMap((file) =>
      brokenCitations(readText(file)).map((fault) => file + fault.slice(1)),
    );
    expect(broken).to.eql([]);
  });

  it('lists every page in docs/README.md', () => {
    const listed = linkTargets(readText('docs/README.md')).map((target) => join('docs', target));
    expect(markdownFiles('docs').filter((page) => !listed.includes(page))).to.eql(['docs/README.md']);
  });

  it('is found by markdownFiles', () => {
    expect(markdownFiles()).to.include.members([
      'README.md',
      'CHANGELOG.md',
      'CONTRIBUTING.md',
      'spec.md',
      'docs/design/architecture.md',
      'clients/README.md',
    ]);
  });

  for (const file of markdownFiles()) {
    it(`${file} has no broken links`, () => {
      const faults = linkTargets(readText(file)).map((target) => faultOf(file, target));
      expect(faults.filter((fault) => fault !== undefined)).to.deep.equal([]);
    });
  }

  for (const file of NAMING_FILES) {
    it(`${file} names source files that exist`, () => {
      const names = new Set([
        ...filesBelow('src'),
        ...filesBelow('tools'),
        ...filesBelow('clients'),
        ...filesBelow('test'),
        ...filesBelow('examples'),
      ]);
      const spans = codeSpans(readText(file));
      const paths = spans.filter((span) => /^(src|tools|clients|schema|test|docs)\/[\w./-]+$/.test(span));
      // The table of faults names scenarios relative to `test`, and without their extension.
      const exists = (path: string): boolean => existsSync(path) || existsSync(`test/${path}.txt`);
      expect(paths.filter((path) => !exists(path))).to.deep.equal([]);
      const bare = spans.filter((span) => /^[\w-]+\.ts$/.test(span));
      expect(bare.filter((name) => !names.has(basename(name)))).to.deep.equal([]);
    });
  }

  it('docs/design/architecture.md accounts for every dependency', () => {
    const manifest = JSON.parse(readFileSync('package.json', 'utf8')) as Record<string, object>;
    const { dependencies = {}, devDependencies = {} } = manifest;
    const rows = tableRows(section(readText('docs/design/architecture.md'), '## Dependencies'));
    const named = rows.flatMap(([packages = '']) => codeSpans(packages));
    const all = [...Object.keys(dependencies), ...Object.keys(devDependencies)];
    const untyped = all.filter((name) => !name.startsWith('@types/'));
    expect(named.filter((name) => name !== '@types/*').sort()).to.deep.equal(untyped.sort());
  });
});
