import { readdirSync, readFileSync } from 'node:fs';
import { dirname, join, relative, resolve, sep } from 'node:path';
import { parseSync, Visitor, type StringLiteral } from 'oxc-parser';
import { PROJECT } from '../support/project.js';

/** The project's folder. */
export const ROOT = resolve(PROJECT);

/** Folders below the project's own that hold no source of it. */
const SKIPPED = new Set(['node_modules', 'dist', 'data', '__pycache__', 'corpus', 'target']);

/** All files below a folder whose name ends with one of `endings`, as paths from the project's folder. */
export function filesBelow(folder: string, ...endings: string[]): string[] {
  const found: string[] = [];
  for (const item of readdirSync(join(ROOT, folder), { withFileTypes: true })) {
    const path = `${folder}/${item.name}`;
    if (item.isDirectory() && !SKIPPED.has(item.name)) found.push(...filesBelow(path, ...endings));
    else if (item.isFile() && endings.some((ending) => item.name.endsWith(ending))) found.push(path);
  }
  return found.sort();
}

export function read(file: string): string {
  return readFileSync(join(ROOT, file), 'utf8');
}

export interface Import {
  /** A path from the project's folder for the project's own files, else a package's name or `node:…`. */
  readonly target: string;
  readonly is_local: boolean;
  /** Whether nothing of it is left at run time. */
  readonly is_type_only: boolean;
}

/** What a TypeScript file imports or hands on, dynamic imports included. */
export function importsOf(file: string, text = read(file)): Import[] {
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

/** The room of a source file: the folder right below `src`; `top` for a file that stands in no room. */
export function roomOf(file: string): string | undefined {
  const [first, second, third] = file.split('/');
  if (first !== 'src' || second === undefined) return undefined;
  return third === undefined ? 'top' : second;
}
