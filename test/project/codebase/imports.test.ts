import { expect } from 'chai';
import { dirname } from 'node:path';

import { firstGroup } from '../../support/patterns.js';
import { filesBelow, importsOf, read, moduleOf, type Import } from './source-files.js';

/**
 * The modules that each module may import (docs/design/architecture.md). `top` is the package's entry
 * point. `cli` may import any module, and no module imports it.
 */
const MAY_IMPORT: Readonly<Record<string, readonly string[]>> = {
  core: [],
  common: ['core'],
  process: ['core', 'common'],
  recording: ['core'],
  keys: ['core', 'common'],
  wire: ['core', 'common'],
  journal: ['core', 'common', 'wire'],
  snapshots: ['core', 'common', 'journal'],
  driver: ['core', 'journal'],
  net: ['core', 'common', 'keys', 'wire'],
  'object-store': ['common', 'process'],
  options: ['core', 'common', 'keys', 'journal', 'net'],
  cluster: [
    'core',
    'common',
    'process',
    'keys',
    'journal',
    'snapshots',
    'driver',
    'net',
    'object-store',
    'options',
  ],
  app: ['core', 'common', 'process', 'wire', 'journal', 'snapshots', 'driver', 'net', 'options', 'cluster'],
  server: [
    'core',
    'common',
    'process',
    'recording',
    'keys',
    'wire',
    'journal',
    'snapshots',
    'driver',
    'net',
    'object-store',
    'options',
    'cluster',
    'app',
  ],
  keep: ['core', 'common', 'process', 'journal', 'snapshots', 'net', 'options', 'cluster', 'server'],
  backup: [
    'core',
    'common',
    'keys',
    'wire',
    'journal',
    'snapshots',
    'net',
    'object-store',
    'options',
    'cluster',
    'app',
    'server',
    'keep',
  ],
  // Runs in browsers, so it must not depend on Node.js.
  pages: ['core'],
  'tools/replay': ['core', 'common', 'recording', 'driver'],
  'tools/mutants': [],
  'tools/lab': ['core', 'recording', 'pages', 'tools/replay', 'tools/mutants'],
  'tools/conform': ['core', 'wire', 'snapshots'],
  'tools/load': ['core', 'keys', 'net'],
  top: ['core', 'common', 'wire', 'journal', 'net', 'options', 'cluster', 'app', 'server'],
};

/** Each subdirectory may import those before it. Files at the top of the module may import all. */
const SUBDIRECTORIES: Readonly<Record<string, readonly string[]>> = {
  'src/core': ['types', 'collections', 'state', 'safety', 'liveness', 'clients'],
  'src/net': ['common', 'agents', 'clients', 'log'],
  'src/keep': [
    'common',
    'sqlite',
    'store',
    'fs',
    'legacy',
    'capture',
    'checkout',
    'replica',
    'proxy',
    'program/process',
    'program/health',
    'program/locks',
    'program/paths',
    'program/files',
    'primary',
    'exec',
  ],
  'src/wire': ['codec', 'bytes', 'stream'],
  'src/cluster': ['conditions', 'endpoint', 'program', 'members', 'program/node', 'tiebreaker', 'snapshots'],
  'src/app': ['common', 'stream', 'time', 'runtime', 'upgrade', 'audit', 'calls'],
  'src/server': ['backup', 'monitoring', 'http', 'recorder'],
  'src/pages': ['common', 'live'],
  'tools/conform': ['common', 'harness', 'clients', 'apps', 'agents'],
  'src/cli': ['arguments', 'terminal', 'config', 'derive', 'manual', 'cluster', 'commands', 'setup', 'drill'],
};

/** Additional modules that may be imported for types only. */
const MAY_IMPORT_TYPES: Readonly<Record<string, readonly string[]>> = {
  pages: ['cluster', 'server'],
  net: ['driver'],
  driver: ['common'],
};

/** Imports from a later subdirectory of the same module. Every layer may have a special case in `legacy`. */
function innerViolations(file: string, imports: readonly Import[]): string[] {
  return Object.entries(SUBDIRECTORIES).flatMap(([module, inner]) => {
    const positionOf = (path: string): number => {
      if (dirname(path) === module) return inner.length;
      return inner.findLastIndex((name) => path.startsWith(`${module}/${name}/`));
    };
    if (!file.startsWith(`${module}/`)) return [];
    if (positionOf(file) < 0) return [`${file} is in no known module`];
    return imports
      .filter(({ target }) => target.startsWith(`${module}/`) && positionOf(target) > positionOf(file))
      .filter(({ target }) => !target.startsWith(`${module}/legacy/`))
      .map(({ target }) => `${file} imports ${target}`);
  });
}

function violations(file: string, imports: readonly Import[]): string[] {
  const module = moduleOf(file);
  if (module === 'cli') return [];
  const allowed = module === undefined ? undefined : MAY_IMPORT[module];
  if (module === undefined || allowed === undefined) return [`${file} is in no known module`];
  return imports
    .filter(({ target, is_local, is_type_only }) => {
      if (!is_local) return module === 'core';
      const other = moduleOf(target);
      if (other === undefined) return !isOwnData(target);
      const known = is_type_only ? [...allowed, ...(MAY_IMPORT_TYPES[module] ?? [])] : allowed;
      return other !== module && !known.includes(other);
    })
    .map(({ target }) => `${file} imports ${target}`);
}

/** The package manifest and the schemas are data, not modules. */
function isOwnData(target: string): boolean {
  return target === 'package.json' || target.startsWith('schema/');
}

/** Returns the files of the first import cycle found. */
function findCycle(edges: ReadonlyMap<string, readonly string[]>): string[] | undefined {
  const done = new Set<string>();
  const path: string[] = [];
  const visit = (file: string): string[] | undefined => {
    if (path.includes(file)) return [...path.slice(path.indexOf(file)), file];
    if (done.has(file)) return undefined;
    path.push(file);
    for (const next of edges.get(file) ?? []) {
      const cycle = visit(next);
      if (cycle !== undefined) return cycle;
    }
    path.pop();
    done.add(file);
    return undefined;
  };
  for (const file of edges.keys()) {
    const cycle = visit(file);
    if (cycle !== undefined) return cycle;
  }
  return undefined;
}

/** The imports of each file, including those of types. A `.tsx` file has the name under which it is imported. */
function importEdges(files: readonly string[]): Map<string, string[]> {
  return new Map(
    files.map((file) => [file.replace(/\.tsx$/, '.ts'), importsOf(file).map(({ target }) => target)]),
  );
}

describe('code base, imports (docs/design/architecture.md)', () => {
  const sources = ['src', 'tools'].flatMap((directory) => filesBelow(directory, '.ts', '.tsx'));

  it('are parsed in every form', () => {
    const text = `
      import './a.js';
      import type { B } from './b.js';
      import { type C, type D } from '../wire/c.js';
      import E, { type F } from './e.js';
      import { type G, h } from './g.js';
      import * as i from 'node:fs';
      export { j } from './j.js';
      export type { K } from './k.js';
      type L = import('./l.js').L;
      const m = await import('./m.js');
    `;
    const read = importsOf('src/core/x.ts', text).map(({ target, is_type_only }) => [target, is_type_only]);
    expect(read).to.deep.equal([
      ['src/core/a.ts', false],
      ['src/core/b.ts', true],
      ['src/wire/c.ts', true],
      ['src/core/e.ts', false],
      ['src/core/g.ts', false],
      ['node:fs', false],
      ['src/core/j.ts', false],
      ['src/core/k.ts', true],
      ['src/core/l.ts', true],
      ['src/core/m.ts', false],
    ]);
  });

  it('of a forbidden module are detected', () => {
    const up = importsOf('src/wire/x.ts', `import type { A } from '../journal/journal.js';`);
    expect(violations('src/wire/x.ts', up)).to.deep.equal(['src/wire/x.ts imports src/journal/journal.ts']);
    const out = importsOf('src/core/x.ts', `import { readFileSync } from 'node:fs';`);
    expect(violations('src/core/x.ts', out)).to.deep.equal(['src/core/x.ts imports node:fs']);
    expect(violations('src/attic/x.ts', [])).to.deep.equal(['src/attic/x.ts is in no known module']);
  });

  it('follow the allowed direction, and the core imports nothing but itself', () => {
    expect(sources).to.include('src/core/agent.ts');
    expect(sources.flatMap((file) => violations(file, importsOf(file)))).to.deep.equal([]);
  });

  it('of the conformance suite use only the types of the core', () => {
    const files = sources.filter((file) => moduleOf(file) === 'tools/conform');
    expect(files).to.not.be.empty;
    const seen = files.flatMap((file) => importsOf(file).map(({ target }) => target));
    expect(seen.filter((target) => /^src\/core\/(?!types\/)/.test(target))).to.deep.equal([]);
  });

  it('match the tables in the architecture page', () => {
    const [, section = ''] = read('docs/design/architecture.md').split('## Modules');
    const rows = [...section.matchAll(/^\| `(?:src\/)?([\w/-]+)` *\|[^|]*\| ([^|;]*?) *[|;]/gm)];
    const modules = rows.map(([, module = '', may = '']) => [module, may.split(', ')] as const);
    const documented = {
      core: ['nothing'],
      'tools/mutants': ['nothing'],
      'tools/conform': ['core types', 'wire', 'snapshots'],
    };
    const all = { ...MAY_IMPORT, ...documented, cli: ['any module'] };
    expect({ top: MAY_IMPORT['top'], ...Object.fromEntries(modules) }).to.deep.equal(all);
    const inner = [...section.matchAll(/^\| `(\w+\/\w+)` \| `([^|]+)` \|$/gm)];
    expect(
      Object.fromEntries(inner.map(([, module, names = '']) => [module, names.split('`, `')])),
    ).to.deep.equal(SUBDIRECTORIES);
  });

  it('are illustrated by a write path whose files and functions exist', () => {
    const path = firstGroup(/## The write path\n([^]*?)\n## /, read('docs/design/architecture.md'));
    const files = [...path.matchAll(/`([\w/-]+\.ts)`/g)].map(([, file]) => `src/${file}`);
    expect(files).to.have.length.above(10);
    expect(sources).to.include.members(files);
    for (const [, file, names] of path.matchAll(/`([\w/-]+\.ts)` \((`[^)]+`)\)/g)) {
      for (const name of names!.match(/[#\w]+/g)!) expect(read(`src/${file}`), file).to.include(name);
    }
  });

  it('follow the order of subdirectories within a module', () => {
    const back = importsOf('src/core/types/x.ts', `import type { A } from '../state/state.js';`);
    expect(innerViolations('src/core/types/x.ts', back)).to.deep.equal([
      'src/core/types/x.ts imports src/core/state/state.ts',
    ]);
    expect(innerViolations('src/core/attic/x.ts', [])).to.deep.equal([
      'src/core/attic/x.ts is in no known module',
    ]);
    expect(sources.flatMap((file) => innerViolations(file, importsOf(file)))).to.deep.equal([]);
  });

  it('that form a cycle are detected', () => {
    const cycle = new Map([
      ['a', ['b']],
      ['b', ['c', 'd']],
      ['c', []],
      ['d', ['b']],
    ]);
    expect(findCycle(cycle)).to.deep.equal(['b', 'd', 'b']);
  });

  it('form no cycle, including imports of types', () => {
    expect(findCycle(importEdges(sources))).to.equal(undefined);
  });

  it('load the conformance suite, the laboratory and the load generator only on demand', () => {
    const loaded = new Set(['src/cli/main.ts']);
    for (const file of loaded) {
      for (const { target, is_local, is_type_only } of importsOf(file)) {
        if (is_local && target.endsWith('.ts') && !is_type_only) loaded.add(target);
      }
    }
    // The help of `paxosd bench` needs `lines.ts`. The replay shares classes with the bundled core.
    expect([...loaded].filter((file) => file.startsWith('tools/'))).to.have.members([
      'tools/conform/cli.ts',
      'tools/lab/cli.ts',
      'tools/load/cli.ts',
      'tools/load/lines.ts',
      'tools/replay/cli.ts',
      'tools/replay/replay.ts',
      'tools/replay/step-text.ts',
    ]);
  });

  it('of the TypeScript client stay out of src', () => {
    const files = filesBelow('clients/typescript', '.ts');
    expect(files).to.not.be.empty;
    const inner = files.flatMap((file) =>
      importsOf(file).filter(({ is_local, target }) => is_local && !target.startsWith('clients/typescript/')),
    );
    expect(inner.map(({ target }) => target)).to.deep.equal([]);
  });
});
