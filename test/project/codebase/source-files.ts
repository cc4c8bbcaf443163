import { readdirSync, readFileSync } from 'node:fs';
import { dirname, join, relative, resolve, sep } from 'node:path';
import { parseSync, Visitor, type StringLiteral } from 'oxc-parser';
import { PROJECT } from '../../support/project.js';

/** The project directory. */
export const ROOT = resolve(PROJECT);

/** Directories that contain no source. */
const SKIPPED = new Set(['node_modules', 'dist', 'data', '__pycache__', 'corpus', 'target']);

/** All files below `directory` with one of the `endings`, relative to the project directory. */
export function filesBelow(directory: string, ...endings: string[]): string[] {
  const found: string[] = [];
  for (const item of readdirSync(join(ROOT, directory), { withFileTypes: true })) {
    const path = `${directory}/${item.name}`;
    if (item.isDirectory() && !SKIPPED.has(item.name)) found.push(...filesBelow(path, ...endings));
    else if (item.isFile() && endings.some((ending) => item.name.endsWith(ending))) found.push(path);
  }
  return found.sort();
}

export function read(file: string): string {
  return readFileSync(join(ROOT, file), 'utf8');
}

export interface Import {
  /** A project-relative path for a local file. Otherwise a package name or `node:…`. */
  readonly target: string;
  readonly is_local: boolean;
  /** Whether the import is erased at compile time. */
  readonly is_type_only: boolean;
}

const imports_by_file = new Map<string, readonly Import[]>();

/** The imports and re-exports of a TypeScript file, including dynamic imports. `text` replaces its contents. */
export function importsOf(file: string, text?: string): readonly Import[] {
  if (text !== undefined) return parseImports(file, text);
  const imports = imports_by_file.get(file) ?? parseImports(file, read(file));
  imports_by_file.set(file, imports);
  return imports;
}

function parseImports(file: string, text: string): Import[] {
  const imports: Import[] = [];
  const add = (specifier: StringLiteral | null, is_type_only: boolean): void => {
    if (specifier !== null) imports.push(resolved(file, specifier.value, is_type_only));
  };
  const visitor = new Visitor({
    ImportDeclaration({ source, importKind, specifiers }) {
      const named = specifiers.map((one) => one.type === 'ImportSpecifier' && one.importKind === 'type');
      add(source, importKind === 'type' || (named.length > 0 && named.every(Boolean)));
    },
    ExportNamedDeclaration: ({ source, exportKind }) => add(source, exportKind === 'type'),
    ExportAllDeclaration: ({ source, exportKind }) => add(source, exportKind === 'type'),
    TSImportType: ({ source }) => add(source, true),
    ImportExpression({ source }) {
      if (source.type === 'Literal' && typeof source.value === 'string') add(source, false);
    },
  });
  visitor.visit(parseSync(file, text).program);
  return imports;
}

function resolved(file: string, specifier: string, is_type_only: boolean): Import {
  if (!specifier.startsWith('.')) return { target: specifier, is_local: false, is_type_only };
  const path = relative(ROOT, resolve(ROOT, dirname(file), specifier))
    .split(sep)
    .join('/');
  return { target: path.replace(/\.js$/, '.ts'), is_local: true, is_type_only };
}

/**
 * The module of a source file: its directory directly below `src` or `tools`, or `top` for a file in `src`
 * itself. The files that implement a tool's command belong to `cli`.
 */
export function moduleOf(file: string): string | undefined {
  const [first, second, third] = file.split('/');
  if (first === 'tools') return third === 'cli.ts' ? 'cli' : `tools/${second}`;
  if (first !== 'src' || second === undefined) return undefined;
  return third === undefined ? 'top' : second;
}
