import { createReadStream } from 'node:fs';
import { buffer } from 'node:stream/consumers';
import type { ErrorCode } from 'yaml';
import { errorCode } from '../../common/errors.js';
import { decodeTextFile } from '../../common/text-file.js';
import { OptionError } from '../../index.js';

/** Far more than all settings with their comments. It bounds the read of a file named by mistake. */
const MAX_FILE_BYTES = 256 * 1024;

/** A piece of a configuration file, with its location as `FILE:LINE`. */
export interface Located {
  readonly text: string;
  readonly where: string;
}

/** One `name: value` entry. Values are the text as written, so `1.10` and `no` are not converted. */
export interface Setting {
  /** The long flag without its dashes. */
  readonly name: string;
  readonly where: string;
  readonly values: readonly Located[];
  readonly is_list: boolean;
}

/**
 * The comment after a generated value that another line may replace. Scripts for 0.7.0, whose `config derive`
 * wrote no `pre-start`, add their own.
 */
export const REPLACEABLE = 'unless set again';

const QUOTE = 'Put a value in quotes if it starts with punctuation, such as "[::]:7001", or contains ": "';

/** Remedies for the common syntax errors. */
const REMEDIES: Partial<Record<ErrorCode, string>> = {
  TAB_AS_INDENT: 'Indent with spaces',
  MULTIPLE_DOCS: 'Use one file per cluster',
  BAD_DQ_ESCAPE: 'Use single quotes around a value with a backslash',
  MULTILINE_IMPLICIT_KEY: 'Write each setting as "name: value", with a space after the colon',
  BLOCK_AS_IMPLICIT_KEY: `Start each setting at the beginning of a line. ${QUOTE}`,
};

/** Reads a YAML configuration file. Rejects with an OptionError that names the line. */
export async function readSettings(path: string): Promise<Setting[]> {
  const bytes = await buffer(createReadStream(path, { end: MAX_FILE_BYTES })).catch((error: unknown) => {
    const code = errorCode(error as Error);
    throw new OptionError(`--config: cannot read ${path}: ${code === 'ENOENT' ? 'no such file' : code}`);
  });
  return settingsIn(bytes, path);
}

/** Parses the contents of the configuration file `path`, which need not exist yet. */
export async function settingsIn(bytes: Buffer, path: string): Promise<Setting[]> {
  if (bytes.length > MAX_FILE_BYTES) {
    throw new OptionError(
      `${path} is too large for a configuration file (the limit is ${MAX_FILE_BYTES} bytes)`,
    );
  }
  const text = decodeTextFile(bytes, (fault) => new OptionError(`${path} ${fault}`));
  for (const [i, line] of text.split('\n').entries()) {
    const fault = faultOfLine(line);
    if (fault !== undefined) throw new OptionError(`${path}:${i + 1}: ${fault}`);
  }
  return parseSettings(text, path);
}

/**
 * Detects the accidents of editors and of copying from a page, which YAML would misread or report obscurely.
 */
function faultOfLine(line: string): string | undefined {
  if (line.startsWith('```')) return 'the line is a Markdown code fence; remove it';
  const [invisible] = /[\0\u00A0\u200B\u202F\uFEFF]/.exec(line.replace(/^\s*#.*/, '')) ?? [];
  const code = invisible?.charCodeAt(0).toString(16).toUpperCase().padStart(4, '0');
  return code && `the line contains the invisible character U+${code}; retype it`;
}

/** The parser searches the whole document for each alias. */
const MAX_ALIASES = 200;

async function parseSettings(text: string, path: string): Promise<Setting[]> {
  // Loaded on demand, because most commands read no configuration file.
  const { isAlias, isMap, isNode, isScalar, isSeq, LineCounter, parseDocument } = await import('yaml');
  const lineCounter = new LineCounter();
  const options = { schema: 'failsafe', lineCounter, prettyErrors: false, uniqueKeys: false };
  const document = parseDocument(text, options);
  const at = (offset = 0): string => `${path}:${lineCounter.linePos(offset).line}`;
  const whereIs = (node: unknown): string => at(isNode(node) ? node.range?.[0] : 0);
  const [fault] = [...document.errors, ...document.warnings];
  if (fault !== undefined) {
    const cause = fault.code === 'MULTIPLE_DOCS' ? 'a second document starts here' : fault.message;
    throw new OptionError(`${at(fault.pos[0])}: invalid YAML: ${cause}. ${REMEDIES[fault.code] ?? QUOTE}`);
  }
  const root = document.contents;
  if (root === null) return [];
  if (!isMap(root)) throw new OptionError(`${whereIs(root)}: expected one "name: value" per line`);
  let aliases = 0;
  const resolved = (node: unknown): unknown => {
    if (!isAlias(node)) return node;
    aliases++;
    if (aliases <= MAX_ALIASES) return node.resolve(document);
    throw new OptionError(`${whereIs(node)}: the file has too many aliases; write their values instead`);
  };
  const isReplaceable = (node: unknown): boolean => isScalar(node) && node.comment?.trim() === REPLACEABLE;
  const final_names = new Set(
    root.items.flatMap(({ key, value }) => (isScalar(key) && !isReplaceable(value) ? [nameOf(key)] : [])),
  );
  const settings: Setting[] = [];
  for (const { key, value } of root.items) {
    const where = whereIs(key);
    if (!isScalar(key)) throw new OptionError(`${where}: expected one "name: value" per line`);
    const name = nameOf(key);
    if (isReplaceable(value) && final_names.has(name)) continue;
    const earlier = settings.find((setting) => setting.name === name);
    if (earlier !== undefined) {
      throw new OptionError(
        `${where}: ${name} is already set at ${earlier.where}; write several values as a list`,
      );
    }
    const content = resolved(value);
    const values = (isSeq(content) ? content.items : [value]).map((item): Located => {
      const scalar = resolved(item);
      const where_item = isSeq(content) ? whereIs(item) : where;
      if (!isScalar(scalar)) {
        throw new OptionError(`${where_item}: ${name}: expected a value or a list of values. ${QUOTE}`);
      }
      const is_null = scalar.type === 'PLAIN' && /^(~|null|)$/i.test(String(scalar.value));
      return checked(name, { text: is_null ? '' : String(scalar.value).trim(), where: where_item });
    });
    settings.push({ name, where, values, is_list: isSeq(content) });
  }
  return settings;
}

export function nameOf(key: { readonly value: unknown }): string {
  return String(key.value).replace(/^--/, '').replaceAll('_', '-');
}

/** Rejects values that are almost certainly editing accidents. */
function checked(name: string, value: Located): Located {
  const { text, where } = value;
  if (text === '') throw new OptionError(`${where}: ${name} has no value; set one or remove the line`);
  // Typographic quotes. One such character in the bundle would double the memory that its source occupies.
  if (/^[\u2018\u2019\u201c-\u201e]/.test(text)) {
    throw new OptionError(`${where}: ${name}: the value is in typographic quotes; use " or '`);
  }
  return value;
}
