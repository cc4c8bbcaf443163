/**
 * Reads files in the format of systemd's `EnvironmentFile` (systemd.exec(5)). Unlike a shell, systemd expands
 * nothing, takes quotes only at the start of a value, and ignores a line that is not an assignment.
 */
import { describeError, hasCode } from '../common/errors.js';
import { readLimitedFileSync } from '../common/limited-file.js';

/** Twice the largest variable that Linux passes to a program. The primary parses the file in one tick. */
const MAX_FILE_BYTES = 256 * 1024;

const QUOTED = String.raw`'([^']*)'?|"((?:\\[^]|[^"\\])*)"?`;

/** A comment, or a name with the quoted parts and the rest of its value, or any other line. */
const LINE = new RegExp(
  String.raw`[#;].*|(?<name>[^ \t\r\n=][^=\r\n]*)=(?<quoted>(?:[ \t]*(?:${QUOTED}))*)[ \t]*(?<rest>(?:\\[^]|[^\\\r\n])*)|[^ \t\r\n].*`,
  'g',
);

export function parseEnvironmentFile(text: string): Record<string, string> {
  const variables = new Map<string, string>();
  for (const { groups } of text.matchAll(LINE)) {
    const { name = '', quoted = '', rest = '' } = groups ?? {};
    if (/^[A-Za-z_]\w*[ \t]*$/.test(name)) variables.set(name.trimEnd(), unquote(quoted) + unescape(rest));
  }
  return Object.fromEntries(variables);
}

function unquote(parts: string): string {
  const inDouble = (text: string): string => text.replaceAll(/\\(?:\n|(["\\`$]))/g, '$1');
  const matches = [...parts.matchAll(new RegExp(QUOTED, 'g'))];
  return matches.map(([, single, double = '']) => single ?? inDouble(double)).join('');
}

/** Removes trailing blanks, unless they are escaped. */
function unescape(text: string): string {
  return text.replaceAll(/\\(?:[\r\n]|([^]))|[ \t]+$/g, '$1');
}

/**
 * Returns the variables of all `files`, of which a later one takes precedence. A path that starts with "-" may be
 * missing. No error quotes a file, because any value may be a secret.
 */
export function readEnvironmentFiles(files: readonly string[]): Record<string, string> {
  return Object.fromEntries(files.flatMap((file) => Object.entries(parseEnvironmentFile(textOf(file)))));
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
