import { expect } from 'chai';
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { parseSync, type ClassElement, type Comment, type Statement } from 'oxc-parser';

/** The package's entry points. */
const ENTRY_POINTS = ['src/index.ts', 'clients/typescript/index.ts'];

interface Source {
  readonly file: string;
  readonly text: string;
  readonly statements: readonly Statement[];
  readonly comments: readonly Comment[];
}

function parse(file: string): Source {
  const text = readFileSync(file, 'utf8');
  const { program, comments } = parseSync(file, text);
  return { file, text, statements: program.body, comments };
}

/** A file's re-exports: the exported name, the original name and the source file. */
function reExports({ file: from, statements }: Source): { name: string; there: string; file: string }[] {
  return statements.flatMap((statement) => {
    if (statement.type === 'ExportAllDeclaration') {
      throw new Error(`${from} uses export *; list the exports by name`);
    }
    if (statement.type !== 'ExportNamedDeclaration' || statement.source === null) return [];
    const file = join(dirname(from), statement.source.value.replace(/\.js$/, '.ts'));
    return statement.specifiers.map(({ local, exported }) => ({
      name: nameOf(exported),
      there: nameOf(local),
      file,
    }));
  });
}

function nameOf(word: { readonly name: string } | { readonly value: string }): string {
  return 'name' in word ? word.name : word.value;
}

/** The declaration in a statement, whether exported or not. */
function declared(statement: Statement): Statement {
  const inner = statement.type === 'ExportNamedDeclaration' ? statement.declaration : null;
  return inner ?? statement;
}

function isNamed(statement: Statement, name: string): boolean {
  const one = declared(statement);
  switch (one.type) {
    case 'VariableDeclaration':
      return one.declarations.some(({ id }) => id.type === 'Identifier' && id.name === name);
    case 'FunctionDeclaration':
    case 'TSDeclareFunction':
    case 'ClassDeclaration':
    case 'TSInterfaceDeclaration':
    case 'TSTypeAliasDeclaration':
      return one.id?.name === name;
    default:
      return false;
  }
}

/** Whether a doc comment directly precedes a node. */
function hasDocstring({ text, comments }: Source, { start }: { readonly start: number }): boolean {
  return comments.some(
    ({ type, value, end }) =>
      type === 'Block' && value.startsWith('*') && end <= start && text.slice(end, start).trim() === '',
  );
}

/** Public methods and getters need a doc comment. Fields do not. */
function undocumentedMembers(source: Source, statement: Statement, name: string): string[] {
  const one = declared(statement);
  if (one.type !== 'ClassDeclaration') return [];
  const isOpen = (member: ClassElement): boolean =>
    member.type === 'MethodDefinition' &&
    (member.kind === 'method' || member.kind === 'get') &&
    member.key.type !== 'PrivateIdentifier' &&
    !member.override;
  return one.body.body
    .filter((member) => isOpen(member) && !hasDocstring(source, member))
    .map(({ start, end }) => `${name}.${source.text.slice(start, end).split('\n')[0] ?? ''}`);
}

/** Lists the export and those of its members that lack a doc comment. */
function undocumented(name: string, file: string): string[] {
  const source = parse(file);
  const further = reExports(source).find((one) => one.name === name);
  if (further !== undefined) return undocumented(further.there, further.file);
  const statement = source.statements.find((one) => isNamed(one, name));
  if (statement === undefined) throw new Error(`${file} does not declare ${name}`);
  return [
    ...(hasDocstring(source, statement) ? [] : [`${file}: ${name}`]),
    ...undocumentedMembers(source, statement, `${file}: ${name}`),
  ];
}

describe('code base, docstrings', () => {
  for (const entry_point of ENTRY_POINTS) {
    it(`are on every export of ${entry_point}`, () => {
      const exported = reExports(parse(entry_point));
      expect(exported).to.have.length.above(10);
      expect(exported.flatMap(({ there, file }) => undocumented(there, file))).to.eql([]);
    });
  }

  it('are reported when missing', () => {
    expect(undocumented('reExports', 'test/codebase/docstrings.test.ts')).to.eql([]);
    expect(undocumented('nameOf', 'test/codebase/docstrings.test.ts')).to.have.length(1);
  });
});
