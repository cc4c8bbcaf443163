/**
 * Reads the installation of a machine, and carries it to another as one JSON document.
 *
 * The document is produced from the current files, so it includes later edits and a rotated key. It contains
 * the cluster key and unit files that root executes: it is as secret and as trusted as the machine's /etc.
 */
import { readdirSync, statSync } from 'node:fs';
import { basename, dirname, relative, resolve } from 'node:path';
import { pathExists, readWholeText } from '../../common/file-io.js';
import { isAccessible } from '../../common/path-errors.js';
import { OptionError, VERSION } from '../../index.js';
import { IgnoreRules } from '../../keep/fs/ignore.js';
import { isWithin, toBytePath } from '../../keep/fs/paths.js';
import { isDirectory } from '../../keep/program/paths/keep-paths.js';
import { tryResolveLinks } from '../../keep/sqlite/paths.js';
import { splitWords } from '../../process/shell-words.js';
import type { StartFlags } from '../commands/start.js';
import { isIncidental } from '../derive/data-directory.js';
import { isVolatile } from '../derive/environment-files.js';
import { filesMatching } from '../derive/file-facts.js';
import { pathsFor, type DerivedFile } from '../derive/files.js';
import { replacedUnitIn } from '../derive/override.js';
import { nameOf } from '../derive/running-process.js';
import {
  environmentFilesOf,
  listIn,
  readProperties,
  startPreCommands,
  workingDirectoryOf,
  type Properties,
} from '../derive/unit.js';
import { CommandFailure } from '../terminal/failure.js';
import { newDirectory, pathsDownTo, type Directory, type Installation } from './installation.js';
import { digestsOf } from './program-files.js';

/** Raise it if an earlier release would install a document incompletely. Earlier formats only lack fields. */
const FORMAT = 3;

/** Reads the files of the instance `name`, whose configuration has the settings `flags`. */
export async function readInstallation(name: string, flags: StartFlags): Promise<Installation> {
  const { config, key, environment, variables, override } = pathsFor(name);
  const drop_ins = pathExists(dirname(override)) ? readdirSync(dirname(override)) : [];
  const paths = [
    config,
    key,
    environment,
    variables,
    ...drop_ins.map((file) => `${dirname(override)}/${file}`),
  ];
  const files = await Promise.all(
    paths.filter((path) => belongsTo(name, path) && pathExists(path)).map(readFile),
  );
  const unit = await readProperties(`paxosd@${name}.service`);
  const user = unit['User'] || 'root';
  const working_directory = await workingDirectoryOf(unit['WorkingDirectory'] ?? '', user);
  const keep = keepDirectoryOf(flags, working_directory);
  const evaluated = flags.runEnvironment === undefined ? [] : await programEnvironmentFiles(name);
  const environment_files = [...environmentFilesOf({ properties: unit }), ...evaluated];
  const { required_files, digests } = await programFiles(flags, working_directory, environment_files, paths);
  const backup_key = resolve(working_directory, flags.backupKey ?? '');
  const derived = files.find(({ path }) => path === override)?.text ?? '';
  return {
    name,
    files,
    user,
    working_directory,
    directories: await Promise.all(
      directoriesOf(unit, working_directory, keep).map((path) => describeDirectory(path, user)),
    ),
    required_files,
    digests,
    replaces: replacedUnitIn(derived),
    backup_key: required_files.includes(backup_key) ? await readFile(backup_key) : undefined,
  };
}

/** Adds what the other machines can already check, although the first one has installed nothing. */
export async function previewInstallation(
  installation: Installation,
  flags: StartFlags,
): Promise<Installation> {
  const { name, files, working_directory, environment_files = [] } = installation;
  const { key } = pathsFor(name);
  if (files.some(({ path }) => path === key)) return installation;
  const carried = files.map(({ path }) => path);
  return {
    ...installation,
    files: [...files, { path: key, mode: 0o600, text: '', shown: '' }],
    ...(await programFiles(flags, working_directory, environment_files, carried)),
  };
}

/** Lists the files that the user installs on each machine. The installation itself has the `carried` ones. */
async function programFiles(
  flags: StartFlags,
  working_directory: string,
  environment_files: readonly string[],
  carried: readonly string[],
): Promise<Pick<Installation, 'required_files' | 'digests'>> {
  const keep = keepDirectoryOf(flags, working_directory);
  const isInstalled = (path: string): boolean =>
    !carried.includes(path) &&
    (keep === undefined || !(isWithin(path, keep) || isWithin(tryResolveLinks(path), keep)));
  const isIgnored = (path: string): boolean =>
    keep !== undefined && isWithin(path, keep) && isIgnoredFile(relative(keep, path), flags.keepIgnore ?? []);
  // A command of the unit may generate a file in /run, so it is not a required file. It is not even
  // compared if `pre-start` may write it, which runs only on the primary.
  const generated = flags.preStart === undefined ? [] : (flags.environmentFile ?? []);
  const isGenerated = (path: string): boolean =>
    isVolatile(path) && generated.some((setting) => setting.replace(/^-/, '') === path);
  const matching = async (settings: readonly string[]): Promise<string[]> =>
    (await Promise.all(settings.map(filesMatching))).flat();
  const settings = [...environment_files, ...(flags.environmentFile ?? [])];
  const mandatory = await matching(settings.filter((setting) => !setting.startsWith('-')));
  const environment = await matching(settings);
  const compared = [...commandFiles(flags, working_directory), ...environment].filter(
    (path) => !isGenerated(path),
  );
  return {
    required_files: [...new Set([...requiredFiles(flags, working_directory), ...mandatory])].filter(
      (path) => isInstalled(path) && !isVolatile(path),
    ),
    digests: await digestsOf([...compared.filter(isInstalled), ...environment.filter(isIgnored)]),
  };
}

/** Whether a file in the replicated directory stays on its machine. `path` is relative to that directory. */
function isIgnoredFile(path: string, patterns: readonly string[]): boolean {
  const rules = new IgnoreRules(patterns);
  const names = toBytePath(path).split('/');
  return names.some((_, i) => rules.matches(names.slice(0, i + 1).join('/'), () => i < names.length - 1));
}

/** Returns the files from which the override evaluates the program's variables, as a unit names them. */
async function programEnvironmentFiles(name: string): Promise<string[]> {
  const words = (await startPreCommands(`paxosd@${name}.service`)).flatMap((command) => command.words);
  return [...new Set(words.flatMap((word) => /^--property=EnvironmentFile=(-?\/.*)/.exec(word)?.[1] ?? []))];
}

function belongsTo(name: string, path: string): boolean {
  const { config, key, environment, variables, override } = pathsFor(name);
  const is_drop_in = path === `${dirname(override)}/${basename(path)}` && path.endsWith('.conf');
  return is_drop_in || [config, key, environment, variables].includes(path);
}

async function readFile(path: string): Promise<DerivedFile> {
  return { path, mode: statSync(path).mode & 0o777, text: await readWholeText(path), shown: '' };
}

export function keepDirectoryOf(
  { keep: [path] = [] }: StartFlags,
  working_directory: string,
): string | undefined {
  return path === undefined ? undefined : resolve(working_directory, path);
}

/** systemd needs these before the node has replicated anything. */
function directoriesOf(unit: Properties, working_directory: string, keep: string | undefined): string[] {
  const writable = listIn(unit, 'ReadWritePaths').map((path) => resolve(path.replace(/^[-+]+/, '')));
  // /run is emptied at every boot, so the unit must create those directories itself.
  const lasting = writable.filter((path) => isDirectory(path) && !isVolatile(path));
  const around_data =
    keep === undefined
      ? [working_directory]
      : [...pathsDownTo(working_directory, keep), ...pathsDownTo(keep, working_directory)];
  return [...new Set([...around_data, ...lasting])].sort();
}

async function describeDirectory(path: string, node_user: string): Promise<Directory> {
  if (!pathExists(path)) return newDirectory(path, node_user);
  const { uid, gid, mode } = statSync(path);
  const user = await nameOf('passwd', `${uid}`);
  return { path, user, group: await nameOf('group', `${gid}`), mode: mode & 0o7777 };
}

/**
 * A replica never runs the program, so it would lack a script or a configuration file unnoticed until a
 * failover. The files that the commands name on this machine reveal the usual cases.
 */
export function requiredFiles(flags: StartFlags, working_directory: string): string[] {
  const { backupKey, tlsCert, tlsKey } = flags as StartFlags & Partial<Record<'tlsCert' | 'tlsKey', string>>;
  const keys = existingFiles([backupKey, tlsCert, tlsKey], working_directory);
  return [...new Set([...commandFiles(flags, working_directory), ...keys])];
}

function commandFiles(
  { run, app, preStart, healthCommand }: StartFlags,
  working_directory: string,
): string[] {
  const words = [run, app, preStart, healthCommand].flatMap((command) => wordsOf(command ?? ''));
  return existingFiles(
    words.map((word) => word.replace(/^[\w-]+=/, '')),
    working_directory,
  );
}

function existingFiles(paths: readonly (string | undefined)[], working_directory: string): string[] {
  return paths
    .map((path) => resolve(working_directory, path ?? ''))
    .filter((path) => isAccessible(path) && statSync(path).isFile() && !isIncidental(path));
}

/** Includes the words of a script for `sh -c`, which is the form of a derived `pre-start`. */
function wordsOf(command: string): string[] {
  const words = splitWords(command);
  const [program = '', option = '', script = ''] = words;
  if (!/^(ba)?sh$/.test(basename(program)) || !/^-\w*c$/.test(option)) return words;
  try {
    return [program, ...splitWords(script), ...words.slice(3)];
  } catch {
    // A comment or a here-document can have an unpaired quote.
    return words;
  }
}

export function encodeInstallation(installation: Installation): string {
  const files = installation.files.map(({ path, mode, text }) => ({ path, mode, text }));
  const document = { ...installation, files, environment_files: undefined };
  return `${JSON.stringify({ paxosd_setup: FORMAT, release: VERSION, ...document })}\n`;
}

/** Validates the output of `--export`. No message quotes it, because it contains secrets. */
export function decodeInstallation(name: string, text: string): Installation {
  if (text.trim() === '') {
    throw new CommandFailure(
      '--import: the input is empty. Check the error of the command with --export, and that of ssh',
    );
  }
  const document = parseObject(text);
  const format = document['paxosd_setup'];
  if (typeof format === 'number' && format > FORMAT) {
    throw new OptionError('--import: the input is from a later release of paxosd. Install that release here');
  }
  const is_known = [1, 2, FORMAT].some((one) => one === format);
  if (is_known && document['name'] !== name) {
    throw new OptionError(
      `--import: the input is not for ${name}. Use the same name with --export and --import`,
    );
  }
  if (!is_known || !isInstallation(name, document)) {
    throw new OptionError(
      `--import: the input is not the complete output of "paxosd setup NAME --export". Export it again, and ` +
        'check that the remote shell prints nothing else',
    );
  }
  const { files, user, working_directory, directories, replaces, backup_key, digests } = document;
  const hidden = [...files, ...(backup_key ? [backup_key] : [])].map((file) => ({ ...file, shown: '' }));
  const required_files = document.required_files.filter((path) => path !== backup_key?.path);
  return {
    name,
    files: hidden,
    user,
    working_directory,
    directories,
    required_files,
    replaces,
    ...(backup_key && { backup_key }),
    ...(digests && { digests }),
  };
}

type Fields = Readonly<Record<string, unknown>>;

function parseObject(text: string): Fields {
  try {
    return Object(JSON.parse(text)) as Fields;
  } catch {
    return {};
  }
}

const isPath = (value: unknown): value is string =>
  typeof value === 'string' && resolve('/', value) === value;

/** Such a name cannot be taken for an option of the command that receives it. */
const isName = (value: unknown): boolean => typeof value === 'string' && /^\w[\w:.@$\\-]*$/.test(value);

function isListOf(value: unknown, isItem: (item: Fields) => boolean): boolean {
  return Array.isArray(value) && value.every((item) => isItem(Object(item) as Fields));
}

function isInstallation(name: string, document: Fields): document is Fields & Installation {
  const { files, user, working_directory, directories, required_files, replaces, backup_key } = document;
  const isAnyFile = ({ path, mode, text }: Fields): boolean =>
    isPath(path) && Number.isInteger(mode) && typeof text === 'string';
  const isFile = (file: Fields): boolean => isAnyFile(file) && belongsTo(name, file['path'] as string);
  const isDirectoryEntry = ({ path, user: owner, group = owner, mode }: Fields): boolean =>
    isPath(path) && isName(owner) && isName(group) && Number.isInteger(mode);
  const { config, key } = pathsFor(name);
  return (
    isListOf(files, isFile) &&
    (backup_key === undefined || isListOf([backup_key], isAnyFile)) &&
    [config, key].every((needed) => (files as DerivedFile[]).some(({ path }) => path === needed)) &&
    isName(user) &&
    isPath(working_directory) &&
    isListOf(directories, isDirectoryEntry) &&
    Array.isArray(required_files) &&
    required_files.every(isPath) &&
    Object.keys(Object(document['digests']) as Fields).every(isPath) &&
    (replaces === undefined || isName(replaces))
  );
}
