/**
 * Refuses a path that was evidently not meant literally, such as `~/backup` in a file that no shell reads.
 */
import { dirname } from 'node:path';
import type { Command } from 'commander';
import { isAccessible } from '../../common/path-errors.js';
import { refuseUnsafe } from '../../options/unsafe-settings.js';

/** The placeholders in `--help` that denote a local path. */
const PATH = /^(file|dir|path|database|backup)$/;

/** These also take a URL, which `parseLocation` validates. */
const STORES: ReadonlySet<string> = new Set([
  'start --backup-to',
  'setup --backup-to',
  'restore <backup>',
  'backup <dir>',
]);
const STORE_URL = /^(s3:|[a-z][a-z\d+.-]*:\/\/)/i;

/** A pattern with its cause and remedy. The value is never quoted, because it may contain a password. */
type Mistake = readonly [RegExp, string];

/** Docker and systemd pass the rest of a line in an environment file on unchanged. */
const COMMENT: Mistake = [/(^|\s)#|\s;/, 'includes a comment. Move the comment to a line of its own'];
const WHITE_SPACE: Mistake = [
  /^\s|\s$/,
  'starts or ends with white space, such as a carriage return. Remove it',
];

const MISTAKES: readonly Mistake[] = [
  [/^~/, 'starts with "~", which paxosd does not expand. Write the absolute path'],
  [
    /\$[a-z_{(]|`|\{\{|%[a-z_]\w+%|%[a-z](?![\da-z])/i,
    'contains a variable, which paxosd does not expand. Write its value',
  ],
  [/^<.*>$/, 'is a placeholder. Replace it with a path'],
  [/^(true|false|yes|no|on|off|none|null)$/i, 'is a switch, not a path. Write a path, or omit the setting'],
  [/^--/, 'is another flag. Add the missing path before it'],
  COMMENT,
  [/^["'\u201c\u2018]|["\u201d]\s*$/, 'includes its quotes. Remove them'],
  [/^([a-z]:)?\\/i, 'is a Windows path. Write a path on this machine'],
  // The time in a name such as backup-2027-01-12T09:30 is no host.
  [
    /^(?![^/:]*\d\d:\d\d(?!\d))[\w.@[\]-]*:/,
    'is a URL or a remote location. Write a path on this machine, such as a mount point',
  ],
  [
    /:\/\/|^s3\W?\/\/|^[^/]*\.amazonaws\.com\/|[?&](endpoint|region)=/i,
    'is a malformed URL. Correct it, or write a path on this machine',
  ],
  WHITE_SPACE,
  [/\*/, 'contains a wildcard, which paxosd does not expand. Name one file or directory'],
  [/\n|, /, 'is a list. Give each path separately'],
];

/**
 * Validates the paths of each command before it runs. Call this after `addConfigFlags`, whose hook sets
 * values.
 */
export function addPathChecks(command: Command): void {
  if (command.commands.length > 0) command.commands.forEach(addPathChecks);
  else command.hook('preAction', () => refuseUnsafe(...mistakenPaths(command)));
}

/** Returns the cause and the remedy for each mistaken path of a parsed command. */
export function mistakenPaths(command: Command): string[] {
  return pathsOf(command).flatMap(({ label, path }) => {
    if (path === '') return [`${label}: the path is empty`];
    const is_store = STORES.has(`${command.name()} ${label}`);
    const mistake = is_store && STORE_URL.test(path) ? mistakeAround(path) : mistakeIn(path);
    if (mistake === undefined) return [];
    const text = `${label}: the value ${mistake}${is_store ? '. A bucket is s3://BUCKET/PREFIX' : ''}`;
    // A replica need not have the database file.
    const has_parent =
      label === '--keep' && mistakeIn(dirname(path)) === mistake && isAccessible(dirname(path));
    const caution =
      has_parent || isAccessible(path)
        ? ' A local path with this literal name exists, so first move its data to the intended place.'
        : '';
    return [`${text}.${caution} To use the name literally, start it with "././", or "/./" if it is absolute`];
  });
}

/**
 * A leading `././`, or `/./` in an absolute path, marks a name as literal. A single `./` is an ordinary
 * spelling, and so does not explain a comment.
 */
function mistakeIn(path: string): string | undefined {
  if (/^\.?\/\.\//.test(path)) return undefined;
  return path.startsWith('./') ? mistakeAround(path) : MISTAKES.find(([pattern]) => pattern.test(path))?.[1];
}

/** Finds text of the line that is not part of the value. */
function mistakeAround(value: string): string | undefined {
  return [COMMENT, WHITE_SPACE].find(([pattern]) => pattern.test(value))?.[1];
}

function pathsOf(command: Command): { readonly label: string; readonly path: string }[] {
  const options = command.options
    .filter(({ flags, long }) => long === '--backup-to' || PATH.test(/<(.*)>$/.exec(flags)?.[1] ?? ''))
    .map((option): [string, unknown] => [option.long ?? '', command.getOptionValue(option.attributeName())]);
  const operands = command.registeredArguments.flatMap((argument, i): [string, unknown][] =>
    PATH.test(argument.name()) ? [[`<${argument.name()}>`, command.processedArgs[i]]] : [],
  );
  return [...options, ...operands].flatMap(([label, value]) =>
    [value].flat().flatMap((path) => (typeof path === 'string' ? [{ label, path }] : [])),
  );
}
