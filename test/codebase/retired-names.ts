import { extname } from 'node:path';
import { parseSync, Visitor, type Node } from 'oxc-parser';

import { filesBelow, read } from './source-files.js';

/** Public declarations in the languages that have no parser here. */
const DECLARATIONS: Readonly<Record<string, RegExp>> = {
  '.py': /(?<=^(?:class|def|async def) )\w+|^\w+(?= *[:=] )/gm,
  '.go': /(?<=^(?:type|func|var|const) )[A-Z]\w*/gm,
  '.rs': /(?<=\bpub (?:struct|enum|trait|type|fn|const fn|const|static|mod) )\w+/g,
  '.java': /(?<=\bpublic (?:\w+ )*(?:class|interface|enum|record) )\w+/g,
};

/** Words that were replaced by standard terms, and that no identifier may contain. */
const RETIRED_WORDS = new Set(
  [
    'abdicate|alike|anew|deciding|facts|folder|folders|forfeit|fruitless|goodbye|hear|heard|hears|intake',
    'keeper|keepers|ledger|life|neighbour|neighbours|news|nobody|objection|obstacle|patient|reign|reigns',
    'said|say|says|seated|somebody|speakers|stranger|strangers|tell|tells|thing|things|told|trouble',
    'troubles|unfit|veiled|whoever|wish|wishes',
  ].flatMap((line) => line.split('|')),
);

/**
 * Public or stored fields that contain a retired word, each with the files that define its format. A test may
 * declare any of them, to describe the data that it reads.
 */
const PUBLIC_FIELDS: Readonly<Record<string, readonly string[]>> = {
  deciding: ['src/cluster/members/member-list.ts', 'src/server/monitoring/status.ts'],
  is_alike: ['src/app/upgrade/version-step.ts'],
  is_heard: ['src/app/time/format.ts'],
  is_veiled: ['src/recording/text.ts'],
  keepers: ['src/server/agent.ts'],
  last_heard_ms_ago: [
    'src/cluster/members/member-list.ts',
    'src/server/monitoring/cluster-view.ts',
    'src/server/monitoring/status.ts',
  ],
  life: ['src/journal/member-metadata.ts'],
  max_strangers: ['src/net/clients/listener-options.ts'],
  neighbours: ['src/cluster/members/member-list.ts'],
  news: ['tools/conform/clients/client-driver.ts'],
  obstacle: ['src/app/runtime/app-summary.ts'],
  told: ['src/app/runtime/divergence/standby.ts', 'src/server/node.ts'],
  troubles: ['src/server/monitoring/cluster-view.ts'],
  unfit: ['src/cluster/common/peer-condition.ts'],
  unfit_code: ['src/cluster/common/peer-condition.ts'],
  wishes: ['src/snapshots/text.ts'],
};

/** File stems and identifiers that were replaced by standard terms. */
export function retiredNames(): Set<string> {
  return new Set(read('test/codebase/retired-names.txt').match(/\S+/g));
}

export function namedFiles(): string[] {
  const endings = ['.ts', '.tsx', '.js', '.sh', ...Object.keys(DECLARATIONS)];
  return ['src', 'tools', 'clients', 'bench', 'scripts', 'test'].flatMap((directory) =>
    filesBelow(directory, ...endings),
  );
}

/** Whether the file or one of its directories has a retired name, in kebab case, snake case or Pascal case. */
export function isRetiredFile(file: string, retired: ReadonlySet<string>): boolean {
  return file.split('/').some((part) => {
    const [stem = ''] = part.split('.');
    return retired.has(stem) || retired.has(stem.replace(/_|(?<=[a-z])(?=[A-Z])/g, '-').toLowerCase());
  });
}

interface Declaration {
  readonly name: string;
  /** Whether it is a member of a type or class, as opposed to a variable, function or type. */
  readonly is_member: boolean;
}

/** The identifiers that a script declares. Imports, keys of literals and `{ field }` patterns are only uses. */
export function declarationsOf(file: string, text = read(file)): Declaration[] {
  const found: Declaration[] = [];
  const add = (node: Node | null, is_member = false): void => {
    if (node?.type === 'Identifier' || node?.type === 'PrivateIdentifier') {
      found.push({ name: node.name, is_member });
    } else if (node?.type === 'AssignmentPattern') add(node.left);
    else if (node?.type === 'RestElement') add(node.argument);
    else if (node?.type === 'TSParameterProperty') add(node.parameter);
    else if (node?.type === 'ArrayPattern') for (const element of node.elements) add(element);
    else if (node?.type === 'ObjectPattern') {
      for (const one of node.properties) {
        add(one.type === 'RestElement' ? one : one.shorthand ? null : one.value);
      }
    }
  };
  const addNamed = ({ id = null, params = [] }: { id?: Node | null; params?: readonly Node[] }): void => {
    for (const node of [id, ...params]) add(node);
  };
  const addMember = ({ key, params = [] }: { key: Node; params?: readonly Node[] }): void => {
    add(key, true);
    addNamed({ params });
  };
  new Visitor({
    VariableDeclarator: addNamed,
    FunctionDeclaration: addNamed,
    FunctionExpression: addNamed,
    ArrowFunctionExpression: addNamed,
    ClassDeclaration: addNamed,
    TSFunctionType: addNamed,
    TSInterfaceDeclaration: addNamed,
    TSTypeAliasDeclaration: addNamed,
    TSTypeParameter: ({ name }) => add(name),
    CatchClause: ({ param }) => add(param),
    MethodDefinition: addMember,
    PropertyDefinition: addMember,
    TSMethodSignature: addMember,
    TSPropertySignature: addMember,
  }).visit(parseSync(file, text).program);
  return found;
}

/** Retired names in lower case are file stems, such as `due`, and remain valid as local names. */
export function isRetiredIdentifier(name: string, retired: ReadonlySet<string>): boolean {
  if (/[A-Z]/.test(name) && retired.has(name)) return true;
  return name.split(/_|(?<=[a-z\d])(?=[A-Z])/).some((word) => RETIRED_WORDS.has(word.toLowerCase()));
}

export function isPublicField(file: string, { name, is_member }: Declaration): boolean {
  if (!is_member || !Object.hasOwn(PUBLIC_FIELDS, name)) return false;
  return file.startsWith('test/') || PUBLIC_FIELDS[name]!.includes(file);
}

export function publicNamesOf(file: string, text = read(file)): string[] {
  if (/\.tsx?$/.test(file)) {
    const { staticExports } = parseSync(file, text).module;
    return staticExports.flatMap(({ entries }) => entries.flatMap(({ exportName }) => exportName.name ?? []));
  }
  const declaration = DECLARATIONS[extname(file)];
  return declaration === undefined ? [] : [...(text.match(declaration) ?? [])];
}
