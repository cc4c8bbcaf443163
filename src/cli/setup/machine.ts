/** Gathers the facts about this machine on which the plan depends. Nothing here changes it. */
import { lookup } from 'node:dns/promises';
import { readdirSync, statSync } from 'node:fs';
import { basename, resolve } from 'node:path';
import { describeError } from '../../common/errors.js';
import { pathExists, readWholeText } from '../../common/file-io.js';
import { FILE_SYSTEM_ENTRIES } from '../../common/file-system-entries.js';
import { formatAddress, type Address } from '../../index.js';
import { HARMLESS_NAMES } from '../../journal/identity.js';
import { isUnfinished } from '../../journal/unfinished.js';
import { isWithin } from '../../keep/fs/paths.js';
import { resolveLinks } from '../../keep/sqlite/paths.js';
import { isLoopback } from '../../net/common/hosts.js';
import { findProgram } from '../../process/app-command.js';
import { splitWords } from '../../process/shell-words.js';
import { hasIdentity, requireBindable, runningNodes } from '../commands/join.js';
import { whyDirectoryUnsupported } from '../commands/machine-check.js';
import { ownAddress, withOwnFronts } from '../commands/own-address.js';
import type { StartFlags } from '../commands/start.js';
import { pathsFor } from '../derive/files.js';
import { linkOf, localPath } from '../derive/retirement.js';
import { nameOf, readProcess } from '../derive/running-process.js';
import {
  dependentsOf,
  listIn,
  outputOf,
  readProperties,
  SYSTEM_PATH,
  type Properties,
} from '../derive/unit.js';
import { CommandFailure } from '../terminal/failure.js';
import { HIDDEN_BY_SANDBOX, type Installation } from './installation.js';
import { keepDirectoryOf } from './transfer.js';

export interface Machine {
  /** The contents of those files of the installation that exist. */
  readonly files: ReadonlyMap<string, string>;
  /** The owners of those directories of the installation that exist. */
  readonly owners: ReadonlyMap<string, string>;
  /** The users of the installation that exist. */
  readonly users: ReadonlySet<string>;
  /** Whether a group has the name of the node's user. */
  readonly has_group: boolean;
  readonly data_directory: 'empty' | 'initialized' | 'other-files';
  readonly keep: string | undefined;
  /** The replicated directory has no files, apart from those of a new file system. */
  readonly is_keep_empty: boolean;
  readonly is_enabled: boolean;
  /** The unit that the node replaces. */
  readonly original: OriginalUnit | undefined;
  /** The TCP ports on which that unit listens. */
  readonly original_ports: readonly number[];
  /** The node listens on a loopback address, which no other machine can reach. */
  readonly is_unreachable: boolean;
  /** The other nodes of the `join` list, and those of them that respond. */
  readonly peers: readonly Address[];
  readonly running_peers: readonly Address[];
  /** Missing programs and files, an unsupported directory, and ports that are in use, each with a remedy. */
  readonly obstacles: readonly string[];
}

export interface OriginalUnit {
  readonly id: string;
  readonly is_running: boolean;
  /** A unit in /etc has the path that a mask would need, so it can only be disabled. */
  readonly is_local: boolean;
  /** The file to which a local unit's path links. */
  readonly link: string | undefined;
  /** It is masked, or local and disabled. */
  readonly is_retired: boolean;
  readonly dependents: readonly string[];
  /** The units that start it even if it is disabled. */
  readonly starters: readonly string[];
}

/** Throws unless this process can install a node that `paxosd@.service` runs. */
export async function requireSystemd(name: string): Promise<void> {
  if (process.getuid?.() !== 0) {
    throw new CommandFailure('cannot set up a node: this needs root. Run the command as root, or with sudo');
  }
  if (!pathExists('/run/systemd/system')) {
    throw new CommandFailure(
      'cannot set up a node: systemd does not run on this machine. See "Installing by hand" in docs/reference/deployment.md',
    );
  }
  const { LoadState } = await readProperties(`paxosd@${name}.service`);
  if (LoadState === 'not-found' || (await whyMissing('paxosd', '/')) !== undefined) {
    throw new CommandFailure(
      'cannot set up a node: systemd finds no paxosd@.service or no paxosd command. Install the .deb or the .tar.gz, ' +
        'as in "Packages" of docs/reference/deployment.md',
    );
  }
}

export async function inspectMachine(installation: Installation, flags: StartFlags): Promise<Machine> {
  const { name, directories, replaces, working_directory } = installation;
  const files = new Map<string, string>();
  for (const { path } of installation.files) if (pathExists(path)) files.set(path, await readWholeText(path));
  const owners = new Map<string, string>();
  for (const { path } of directories) {
    if (pathExists(path)) owners.set(path, await nameOf('passwd', `${statSync(path).uid}`));
  }
  const users = new Set<string>();
  for (const user of new Set([installation.user, ...directories.map((directory) => directory.user)])) {
    if (await isUser(user)) users.add(user);
  }
  const own = await ownAddress(flags);
  if (typeof own === 'string') throw new CommandFailure(`cannot determine this node's address: ${own}`);
  const data_directory = await stateOf(pathsFor(name).data);
  const original = replaces === undefined ? undefined : await readOriginalUnit(replaces);
  const unit = await readProperties(`paxosd@${name}.service`);
  const service_ports = original?.is_running === true ? await portsOfUnit(original.id) : undefined;
  const keep = keepDirectoryOf(flags, working_directory);
  // The node's own ports are in use once it has started.
  const is_new = data_directory !== 'initialized';
  return {
    files,
    owners,
    users,
    has_group: (await outputOf('getent', 'group', installation.user).catch(() => '')) !== '',
    data_directory,
    keep,
    is_keep_empty: keep === undefined || namesIn(keep, FILE_SYSTEM_ENTRIES).length === 0,
    is_enabled: unit['UnitFileState'] === 'enabled',
    original,
    original_ports: service_ports ?? [],
    is_unreachable: await isOnlyLoopback(own.listen),
    peers: own.others,
    running_peers: is_new ? await runningNodes(own.others) : [],
    obstacles: [
      ...(await missingFiles(installation, flags)),
      ...(hasTemplateSandbox(installation, unit) ? await hiddenPrograms(flags, working_directory) : []),
      ...unsupportedDirectory(flags, working_directory),
      ...(is_new ? await portsInUse(own.listen, await withOwnFronts(flags), service_ports) : []),
    ],
  };
}

/** systemd also accepts a numeric id that has no name. */
async function isUser(user: string): Promise<boolean> {
  return /^\d+$/.test(user) || (await outputOf('getent', 'passwd', user).catch(() => '')) !== '';
}

/** The remains of an interrupted initialization count as empty, because the next one removes them. */
export async function stateOf(directory: string): Promise<Machine['data_directory']> {
  if (hasIdentity(directory)) return 'initialized';
  return (await isUnfinished(directory, namesIn(directory, HARMLESS_NAMES))) ? 'empty' : 'other-files';
}

function namesIn(directory: string, except: readonly string[]): string[] {
  return pathExists(directory) ? readdirSync(directory).filter((name) => !except.includes(name)) : [];
}

async function isOnlyLoopback({ address, port }: Address): Promise<boolean> {
  const found = await lookup(address, { all: true }).catch(() => []);
  return found.length > 0 && found.every((one) => isLoopback({ address: one.address, port }));
}

/** A unit that is starting or stopping has no process to inspect, and then no ports. */
export async function portsOfUnit(id: string): Promise<number[]> {
  const main = await readProcess(Number((await readProperties(id))['MainPID'])).catch(() => undefined);
  return [...new Set(main?.listeners.map(({ port }) => port))];
}

export async function readOriginalUnit(id: string): Promise<OriginalUnit> {
  return originalUnit(id, await readProperties(id), linkOf(id));
}

export function originalUnit(id: string, properties: Properties, link?: string): OriginalUnit {
  const { ActiveState = '', FragmentPath, LoadState, UnitFileState } = properties;
  const is_masked = LoadState === 'masked';
  const is_local = !is_masked && (link !== undefined || FragmentPath === localPath(id));
  return {
    id,
    is_running: !['inactive', 'failed'].includes(ActiveState),
    is_local,
    link,
    is_retired: is_masked || (is_local && UnitFileState !== 'enabled'),
    dependents: dependentsOf({ properties }),
    // Disabling the unit removes it from its targets.
    starters: ['WantedBy', 'UpheldBy', 'TriggeredBy']
      .flatMap((relation) => listIn(properties, relation))
      .filter((unit) => !unit.endsWith('.target')),
  };
}

async function whyMissing(program: string, working_directory: string): Promise<string | undefined> {
  const path = program.includes('/') ? resolve(working_directory, program) : program;
  const found = await findProgram(path, { command: program, ownCommands: {}, env: { PATH: SYSTEM_PATH } });
  return typeof found === 'string' ? found : undefined;
}

export async function missingFiles(installation: Installation, flags: StartFlags): Promise<string[]> {
  const { required_files, working_directory } = installation;
  const keep = keepDirectoryOf(flags, working_directory);
  const programs = programsOf(flags).filter((program) => {
    const is_replicated = keep !== undefined && isWithin(resolve(working_directory, program), keep);
    return !program.includes('/') || !is_replicated;
  });
  const obstacles: string[] = [];
  for (const program of programs) {
    const cause = await whyMissing(program, working_directory);
    if (cause === undefined) continue;
    obstacles.push(`The program is missing: ${cause}. It runs in ${working_directory} on every machine.`);
  }
  for (const path of required_files) {
    if (pathExists(path) || programs.some((program) => resolve(working_directory, program) === path)) {
      continue;
    }
    obstacles.push(
      `${path} is missing, and the node or its program needs it. Copy it from the first machine.`,
    );
  }
  return obstacles;
}

/** `access.conf` and `store.conf` lift none of the restrictions that hide files. */
function hasTemplateSandbox({ files }: Installation, unit: Properties): boolean {
  const paths = [...files.map(({ path }) => path), ...listIn(unit, 'DropInPaths')];
  return paths.every(
    (path) => !path.endsWith('.conf') || ['access.conf', 'store.conf'].includes(basename(path)),
  );
}

/** The interpreter of a virtual environment is a link, which may lead into a home directory. */
export async function hiddenPrograms(flags: StartFlags, working_directory: string): Promise<string[]> {
  const obstacles: string[] = [];
  for (const program of programsOf(flags)) {
    const options = { command: program, cwd: working_directory, ownCommands: {}, env: { PATH: SYSTEM_PATH } };
    const found = await findProgram(program, options);
    const file = typeof found === 'string' ? '' : resolveLinks(found[0] ?? '');
    if (!HIDDEN_BY_SANDBOX.test(file)) continue;
    obstacles.push(
      `The program ${program} is ${file}, which the sandbox of paxosd@.service hides. Install it in a directory such as /opt.`,
    );
  }
  return obstacles;
}

function programsOf({ run, app, preStart }: StartFlags): string[] {
  return [run, app, preStart].flatMap((command) => splitWords(command ?? '').slice(0, 1));
}

/** The node checks this too, but only after the service that it replaces has been stopped. */
export function unsupportedDirectory(flags: StartFlags, working_directory: string): string[] {
  const { keepIgnore = [] } = flags;
  const keep = keepDirectoryOf(flags, working_directory);
  if (keep === undefined) return [];
  const cause = whyDirectoryUnsupported(keep, keepIgnore);
  return cause === undefined ? [] : [`${cause}.`];
}

/**
 * `service_ports` are those of the service that is replaced, if it runs. It releases them before the node
 * starts, so the proxy may take them over.
 */
export async function portsInUse(
  node: Address,
  flags: StartFlags,
  service_ports: readonly number[] | undefined,
): Promise<string[]> {
  const { http, front = [] } = flags;
  const obstacles: string[] = [];
  const probe = (address: Address, describe: (error: unknown) => string): Promise<unknown> =>
    requireBindable(address).catch((error: unknown) => obstacles.push(describe(error)));
  const proxies = front
    .map(({ listen }) => listen)
    .filter(({ port }) => service_ports?.includes(Number(port)) !== true);
  for (const address of [node, ...(http ? [http] : []), ...proxies]) {
    await probe(address, (error) => `The node ${describeError(error)}.`);
  }
  for (const { port } of service_ports === undefined ? front : []) {
    const address = { address: '127.0.0.1', port: `${port}` };
    await probe(
      address,
      () =>
        `The program's port ${formatAddress(address)} is in use. If the program is running, stop it and disable ` +
        'its start at boot: from now on the node starts it.',
    );
  }
  return obstacles;
}
