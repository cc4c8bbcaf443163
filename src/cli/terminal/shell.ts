import { realpathSync } from 'node:fs';
import { basename, delimiter, dirname, isAbsolute, join, relative, resolve } from 'node:path';
import { CLIENT_VARIABLE } from '../../keys/credentials.js';
import { packageDirectory } from '../../common/version.js';
import { IS_SELF_CONTAINED, SELF_CONTAINED_COMMAND } from '../../common/utilities.js';
import { joinWords } from '../../process/shell-words.js';

/** Path of the built executable, to be run with `process.execPath`. */
export const SCRIPT = join(packageDirectory(), 'dist/src/cli/paxosd.js');

/** Joins arguments into a quoted shell command. */
export const commandLine = joinWords;

/** Returns the command that runs this installation of paxosd from the current directory. */
export function ownCommand(): string[] {
  if (IS_SELF_CONTAINED) return [SELF_CONTAINED_COMMAND];
  const script = process.argv[1] ?? SCRIPT;
  if (basename(script) === 'paxosd') return installed('paxosd', script);
  return [isOnPath('node', process.execPath) ? 'node' : process.execPath, nearby(script)];
}

let config_path: string | undefined;
let is_key_in_environment = false;

/** Makes `asTyped` authorize commands with this configuration file, or rely on `PAXOSD_KEY`. */
export function suggestConfig(path: string | undefined, has_key_variable = false): void {
  config_path = path;
  is_key_in_environment = has_key_variable;
}

/** Commands that name no node, and would address the default one. A configuration file names the right one. */
const UNADDRESSED = /^(members|status|audit|transfer-leader|backup DIR|init --bootstrap)$/;

/**
 * Rewrites the commands in a node's message so that they can be pasted here. The `--as FILE` placeholder is
 * replaced by `as`, or dropped if the environment names a credentials file.
 */
export function asTyped(text: string, as: string | undefined, env = process.env): string {
  const config = config_path === undefined ? '' : ` --config ${joinWords([config_path])}`;
  const known = as === undefined ? config : ` --as ${joinWords([as])}`;
  const is_known = known !== '' || is_key_in_environment || (env[CLIENT_VARIABLE] ?? '') !== '';
  return text.replaceAll(/"paxosd ([^"]*)"/g, (_, words: string) => {
    if (UNADDRESSED.test(words)) return `"${commandLine(ownCommand())} ${words}${config}"`;
    // The program's supervisor does not know whether the cluster has a key.
    const typed = is_known ? words.replace(/ --as FILE$|(?<=^move-program \S+)$/, known) : words;
    return `"${commandLine(ownCommand())} ${typed}"`;
  });
}

/** Returns the command that runs this installation's `kvclient` from the current directory. */
export function clientCommand(): string[] {
  const script = process.argv[1] ?? SCRIPT;
  if (basename(script) === 'paxosd') return installed('kvclient', join(dirname(script), 'kvclient'));
  return ['npx', 'kvclient'];
}

/**
 * Returns the command for an executable that npm installed globally, in the current project, or elsewhere.
 */
function installed(name: string, script: string): string[] {
  if (isOnPath(name, script)) return [name];
  const project = /^(.*)\/node_modules\/\.bin\/[^/]+$/.exec(resolve(script))?.[1];
  // In a checkout, npx runs the local package through a link in its cache.
  const is_own =
    project !== undefined && basename(dirname(project)) === '_npx' && isWithin(packageDirectory());
  if (is_own || (project !== undefined && isWithin(project))) return ['npx', name];
  return [nearby(script)];
}

/** Whether the current directory is `directory` or inside it. */
function isWithin(directory: string): boolean {
  const relative_path = relative(directory, '');
  return relative_path === '' || !(relative_path.startsWith('..') || isAbsolute(relative_path));
}

/** Makes a path relative if it is inside the current directory. */
function nearby(path: string): string {
  const short = relative('', path);
  if (short === '' || short.startsWith('..') || isAbsolute(short)) return path;
  return short.includes('/') ? short : `./${short}`;
}

/** Whether `name` resolves to `path` in the user's shell, ignoring the PATH entries that npm and npx add. */
function isOnPath(name: string, path: string): boolean {
  const directories = (process.env['PATH'] ?? '').split(delimiter);
  for (const directory of directories.filter((one) => !one.endsWith('/node_modules/.bin'))) {
    const found = realPath(join(directory, name));
    if (found !== undefined) return found === realPath(path);
  }
  return false;
}

function realPath(path: string): string | undefined {
  try {
    return realpathSync(path);
  } catch {
    return undefined;
  }
}
