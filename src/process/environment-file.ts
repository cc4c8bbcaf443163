/**
 * Reads files in the format of systemd's `EnvironmentFile` (systemd.exec(5)). Unlike a shell, systemd expands
 * nothing, takes quotes only at the start of a value, and ignores a line that is not an assignment.
 */
import { describeError, hasCode } from '../common/errors.js';
import { readLimitedFileSync } from '../common/limited-file.js';

/** Twice the largest variable that Linux passes to a program. The primary parses the file in one tick. */
const MAX_FILE_BYTES = 256 * 1024;

const QUOTED = String.raw`'([^']*)'?|"((?:\\[^]|[^"\\])*)"?`;
const QUOTED_PART = new RegExp(String.raw`[ \t]*(?:${QUOTED})`, 'g');

/**
 * A comment, or a name with the quoted parts and the rest of its value, or any other line. A dot would also stop at
 * U+2028 and U+2029, which end no line in systemd.
 */
const LINE = new RegExp(
  String.raw`[#;][^\r\n]*|(?<name>[^ \t\r\n=][^=\r\n]*)=(?<quoted>(?:[ \t]*(?:${QUOTED}))*)[ \t]*(?<rest>(?:\\[^]|[^\\\r\n])*)|[^ \t\r\n][^\r\n]*`,
  'g',
);

const NAME = /^[A-Za-z_]\w*[ \t]*$/;
const ESCAPE_IN_QUOTES = /\\(?:\n|(["\\`$]))/g;

/** Blanks that are not trailing match as a whole, because a new attempt at each of them would take quadratic time. */
const ESCAPE_OR_BLANKS = /\\(?:[\r\n]|([^]))|[ \t]+$|([ \t]+)/g;

export function parseEnvironmentFile(text: string): Record<string, string> {
  return Object.fromEntries(assignmentsIn(text));
}

function* assignmentsIn(text: string): Generator<[name: string, value: string]> {
  for (const { groups } of text.matchAll(LINE)) {
    const { name = '', quoted = '', rest = '' } = groups ?? {};
    if (NAME.test(name)) yield [name.trimEnd(), unquote(quoted) + unescape(rest)];
  }
}

function unquote(parts: string): string {
  if (parts === '') return '';
  return parts.replaceAll(
    QUOTED_PART,
    (_part, single: string | undefined, double: string | undefined) =>
      single ?? double?.replaceAll(ESCAPE_IN_QUOTES, '$1') ?? '',
  );
}

/** Removes trailing blanks, unless they are escaped. */
function unescape(text: string): string {
  return text === '' ? '' : text.replaceAll(ESCAPE_OR_BLANKS, '$1$2');
}

/**
 * Returns the variables of all `files`, of which a later one takes precedence. A path that starts with "-" may be
 * missing. No error quotes a file, because any value may be a secret.
 */
export function readEnvironmentFiles(files: readonly string[]): Record<string, string> {
  return Object.fromEntries(files.values().flatMap((file) => assignmentsIn(textOf(file))));
}

function textOf(file: string): string {
  const path = file.replace(/^-/, '');
  try {
    return readLimitedFileSync(path, MAX_FILE_BYTES).toString();
  } catch (error) {
    if (path !== file && hasCode(error, 'ENOENT')) return '';
    throw new Error(`cannot read the environment file ${path}: ${describeError(error)}`, { cause: error });
  }
}
