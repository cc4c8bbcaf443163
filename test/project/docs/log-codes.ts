/** Finds the log codes of a node in the source. */
import { parseSync, Visitor, type Argument, type CallExpression, type Program } from 'oxc-parser';
import { filesBelow, read } from '../codebase/source-files.js';

export const LEVELS = ['debug', 'info', 'warn', 'error', 'fatal'];

/** A code and one level at which it is logged. `*` in a code is a part that is computed at run time. */
export type LogCall = readonly [code: string, level: string];

/** These modules do not write to a node's log. */
const NOT_IN_A_NODE = /^src\/pages\//;

/** Codes that reach a log call through a variable, and the level of that call. */
const INDIRECT: readonly LogCall[] = [
  ['app-output', 'info'],
  ['call-output', 'info'],
  ['persist-*', 'debug'],
  ['progress', 'info'],
  ['recovering', 'info'],
];

/** The start of the literal or template that produces `code`. */
function spellingOf(code: string): string {
  return code.endsWith('*') ? `\`${code.slice(0, -1)}$` : `'${code}'`;
}

/** The possible values of a string expression. Empty if they cannot be determined. */
function valuesOf(node: Argument | undefined): string[] {
  if (node?.type === 'Literal') return typeof node.value === 'string' ? [node.value] : [];
  if (node?.type === 'TemplateLiteral') return [node.quasis.map(({ value }) => value.raw).join('*')];
  if (node?.type === 'ConditionalExpression') return [node.consequent, node.alternate].flatMap(valuesOf);
  return [];
}

/** Recognizes `f(level, code, text)`, `out.ignore(code, text)` and `logger.LEVEL({ code }, text)`. */
function logCallsOf({ callee, arguments: [first, second, third] }: CallExpression): LogCall[] {
  const method =
    callee.type === 'MemberExpression' && callee.property.type === 'Identifier' ? callee.property.name : '';
  if (method === 'ignore') return valuesOf(first).map((code) => [code, 'debug']);
  if (LEVELS.includes(method) && first?.type === 'ObjectExpression') {
    return first.properties
      .flatMap((field) =>
        field.type === 'Property' && field.key.type === 'Identifier' && field.key.name === 'code'
          ? valuesOf(field.value)
          : [],
      )
      .map((code) => [code, method]);
  }
  if (third === undefined) return [];
  const is_variable = first?.type === 'Identifier' && first.name === 'level';
  const levels = is_variable ? ['varies'] : valuesOf(first).filter((level) => LEVELS.includes(level));
  return valuesOf(second).flatMap((code) => levels.map((level): LogCall => [code, level]));
}

export function logCallsIn(program: Program): LogCall[] {
  const found: LogCall[] = [];
  new Visitor({ CallExpression: (call) => void found.push(...logCallsOf(call)) }).visit(program);
  return found;
}

/** The string literals in the declaration of the type or interface `name`. */
function literalsOfType(programs: readonly Program[], name: string): string[] {
  const found: string[] = [];
  for (const program of programs) {
    const statement = program.body.find((each) => {
      const declared = each.type === 'ExportNamedDeclaration' ? each.declaration : each;
      const is_type =
        declared?.type === 'TSTypeAliasDeclaration' || declared?.type === 'TSInterfaceDeclaration';
      return is_type && declared.id.name === name;
    });
    if (statement === undefined) continue;
    new Visitor({
      TSLiteralType: ({ literal }) => void found.push(...valuesOf(literal)),
      TSTemplateLiteralType: ({ quasis }) => void found.push(quasis.map(({ value }) => value.raw).join('*')),
    }).visit({ ...program, body: [statement] });
  }
  if (found.length === 0) throw new Error(`cannot list log codes: src declares no type ${name}`);
  return found;
}

/** Maps each log code to its levels, sorted by code. */
export function logCodes(): Map<string, string[]> {
  const files = filesBelow('src', '.ts').filter((file) => !NOT_IN_A_NODE.test(file));
  const texts = files.map((file) => read(file));
  const programs = files.map((file, i) => parseSync(file, texts[i] ?? '').program);
  const calls: LogCall[] = [
    ...programs.flatMap(logCallsIn).filter(([code]) => code !== 'app-*'),
    ...literalsOfType(programs, 'AppProblem').map((kind): LogCall => [`app-${kind}`, 'warn']),
    ...literalsOfType(programs, 'DropCode').map((code): LogCall => [code, 'warn']),
    ...INDIRECT.filter(([code]) => texts.some((text) => text.includes(spellingOf(code)))),
  ];
  const codes = [...new Set(calls.map(([code]) => code))].sort();
  const levelsOf = (code: string): string[] =>
    [...LEVELS, 'varies'].filter((level) => calls.some((call) => call[0] === code && call[1] === level));
  return new Map(codes.map((code) => [code, levelsOf(code)]));
}
