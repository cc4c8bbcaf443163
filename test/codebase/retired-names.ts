import { extname } from 'node:path';
import { parseSync } from 'oxc-parser';

import { filesBelow, read } from './source-files.js';

/** Public declarations in the languages that have no parser here. */
const DECLARATIONS: Readonly<Record<string, RegExp>> = {
  '.py': /(?<=^(?:class|def|async def) )\w+|^\w+(?= *[:=] )/gm,
  '.go': /(?<=^(?:type|func|var|const) )[A-Z]\w*/gm,
  '.rs': /(?<=\bpub (?:struct|enum|trait|type|fn|const fn|const|static|mod) )\w+/g,
  '.java': /(?<=\bpublic (?:\w+ )*(?:class|interface|enum|record) )\w+/g,
};

/** File stems and exports that were replaced by standard terms. */
export function retiredNames(): Set<string> {
  return new Set(read('test/codebase/retired-names.txt').match(/\S+/g));
}

export function namedFiles(): string[] {
  const endings = ['.ts', '.tsx', '.sh', ...Object.keys(DECLARATIONS)];
  return ['src', 'tools', 'clients'].flatMap((directory) => filesBelow(directory, ...endings));
}

/** Whether the file or one of its directories has a retired name, in kebab case, snake case or Pascal case. */
export function isRetiredFile(file: string, retired: ReadonlySet<string>): boolean {
  return file.split('/').some((part) => {
    const [stem = ''] = part.split('.');
    return retired.has(stem) || retired.has(stem.replace(/_|(?<=[a-z])(?=[A-Z])/g, '-').toLowerCase());
  });
}

export function publicNamesOf(file: string, text = read(file)): string[] {
  if (/\.tsx?$/.test(file)) {
    const { staticExports } = parseSync(file, text).module;
    return staticExports.flatMap(({ entries }) => entries.flatMap(({ exportName }) => exportName.name ?? []));
  }
  const declaration = DECLARATIONS[extname(file)];
  return declaration === undefined ? [] : [...(text.match(declaration) ?? [])];
}
