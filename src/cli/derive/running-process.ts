/** Reads a running program and its descendants from `/proc`. Nothing here signals, traces or changes it. */
import { constants, readdirSync, readFileSync, readlinkSync, statSync } from 'node:fs';
import { basename, resolve } from 'node:path';
import { hasCode } from '../../common/errors.js';
import { unlessInaccessible } from '../../common/path-errors.js';
import { linesOf } from '../../keep/common/lines.js';
import { endpointIn, listeningSockets } from '../../keep/program/health/port-owner.js';
import { allProcesses, processInfo } from '../../process/processes.js';
import { CommandFailure } from '../terminal/failure.js';
import { outputOf } from './unit.js';

export interface Listener {
  readonly host: string;
  readonly port: number;
}

export interface RunningProcess {
  readonly pid: number;
  readonly name: string;
  /** Undefined if the program has overwritten it with a process title. The same holds for `environment`. */
  readonly command: readonly string[] | undefined;
  readonly environment: readonly string[] | undefined;
  readonly user: string;
  readonly group: string;
  readonly umask: string;
  readonly max_open_files: number;
  readonly working_directory: string;
  /** The regular files that are open for writing, except standard output and error. */
  readonly written_files: readonly string[];
  readonly listeners: readonly Listener[];
  /** Descriptions of its UDP and Unix sockets, which the proxy cannot serve. */
  readonly other_sockets: readonly string[];
  /** The TCP ports on which any process of this machine listens. */
  readonly used_ports: readonly number[];
}

/** Columns of the tables in `/proc/net`. */
const INET = { local: 1, remote: 2, inode: 9 } as const;
const UNIX = { flags: 3, inode: 6, path: 7 } as const;
const UNIX_LISTENING = '00010000';

/** These programs start or monitor a container. They run outside it, and stopping them need not stop it. */
const CONTAINER_CLIENTS = new Set([
  'docker',
  'docker-compose',
  'podman',
  'podman-compose',
  'conmon',
  'nerdctl',
  'ctr',
  'systemd-nspawn',
]);
const SHELLS = new Set(['sh', 'dash', 'bash']);

export async function readProcess(pid: number): Promise<RunningProcess> {
  const before = processInfo(pid);
  if (before === undefined) {
    throw new CommandFailure(`no process has the pid ${pid}. Start the program first`);
  }
  const proc = `/proc/${pid}`;
  if (
    readlinkSync(`${proc}/ns/net`) !== readlinkSync('/proc/self/ns/net') ||
    !isSameFile(`${proc}/root`, '/')
  ) {
    throw new CommandFailure(
      `process ${pid} has its own root directory or network, as in a container. Run paxosd inside that container`,
    );
  }
  const family = withDescendants(pid);
  requireNoContainerClient(proc, family);
  const status = readFileSync(`${proc}/status`, 'utf8');
  const field = (name: string): string => new RegExp(`^${name}:\\s+(\\d+)`, 'm').exec(status)?.[1] ?? '';
  const variables = stringsIn(`${proc}/environ`);
  const environment = variables.every((variable) => /^[^=\s]+=/.test(variable)) ? variables : undefined;
  const working_directory = readlinkSync(`${proc}/cwd`);
  const descriptors = family.flatMap(descriptorsOf);
  const found = {
    pid,
    name: before.command,
    command: originalCommand(proc, working_directory, environment),
    environment,
    user: await nameOf('passwd', field('Uid')),
    group: await nameOf('group', field('Gid')),
    umask: field('Umask'),
    max_open_files: Number(/^Max open files +(\d+)/m.exec(readFileSync(`${proc}/limits`, 'utf8'))?.[1] ?? 0),
    working_directory,
    written_files: [...new Set(descriptors.filter((one) => one.is_written_file).map(({ target }) => target))],
    ...socketsAmong(new Set(descriptors.map(({ target }) => target))),
  };
  if (processInfo(pid)?.started !== before.started) {
    throw new CommandFailure(`process ${pid} exited while it was inspected. Start it and try again`);
  }
  return found;
}

/**
 * `family` starts with the main process. Its descendants count only below a shell, because a server may run
 * jobs in containers.
 */
function requireNoContainerClient(proc: string, family: readonly number[]): void {
  const is_shell = SHELLS.has(basename(readlinkSync(`${proc}/exe`)));
  for (const pid of is_shell ? family : family.slice(0, 1)) {
    const name = processInfo(pid)?.command ?? '';
    if (!CONTAINER_CLIENTS.has(name)) continue;
    throw new CommandFailure(
      `process ${pid} is ${name}, which runs the program in a container, ` +
        'where a node cannot supervise it. Run paxosd inside that container',
    );
  }
}

/** Numeric ids often differ between machines, so a name is preferred. */
export function nameOf(database: 'passwd' | 'group', id: string): Promise<string> {
  return outputOf('getent', database, id).then(
    (line) => line.split(':')[0] ?? id,
    () => id,
  );
}

function stringsIn(path: string): string[] {
  const text = readFileSync(path, 'utf8');
  return text === '' ? [] : text.replace(/\0$/, '').split('\0');
}

function isSameFile(one: string, other: string): boolean {
  return unlessInaccessible(() => {
    const first = statSync(one);
    const second = statSync(other);
    return first.dev === second.dev && first.ino === second.ino;
  }, false);
}

/** A process title is padded with empty words, or does not start with the name of the executable. */
function originalCommand(
  proc: string,
  directory: string,
  environment: readonly string[] = [],
): string[] | undefined {
  const [program = '', ...args] = stringsIn(`${proc}/cmdline`);
  if (args.at(-1) === '') return undefined;
  const search_path =
    environment.find((one) => one.startsWith('PATH='))?.slice('PATH='.length) ?? '/usr/bin:/bin';
  // Links are not resolved, because Python finds its virtual environment by the path of the link.
  const executable = (program.includes('/') ? [''] : search_path.split(':'))
    .map((entry) => resolve(directory, entry, program))
    .find((path) => isSameFile(path, `${proc}/exe`));
  return executable === undefined ? undefined : [executable, ...args];
}

function withDescendants(root: number): number[] {
  const all = allProcesses().flatMap((pid) => processInfo(pid) ?? []);
  const pids = new Set([root]);
  for (const known of pids) {
    for (const { pid, parent } of all) if (parent === known) pids.add(pid);
  }
  return [...pids];
}

/**
 * A worker may exit or close a file at any time. Any other error, such as denied access, would hide evidence.
 */
function unlessClosed<T>(read: () => T[]): T[] {
  try {
    return read();
  } catch (error) {
    if (hasCode(error, 'ENOENT') || hasCode(error, 'ESRCH')) return [];
    throw error;
  }
}

function descriptorsOf(pid: number): { target: string; is_written_file: boolean }[] {
  return unlessClosed(() => readdirSync(`/proc/${pid}/fd`)).flatMap((fd) =>
    unlessClosed(() => {
      const link = `/proc/${pid}/fd/${fd}`;
      const target = readlinkSync(link);
      const flags = /^flags:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/fdinfo/${fd}`, 'utf8'))?.[1] ?? '0';
      const is_writable = (Number.parseInt(flags, 8) & (constants.O_WRONLY | constants.O_RDWR)) !== 0;
      // A deleted file, or one in a private /tmp, does not exist under its name.
      const is_file = statSync(link).isFile() && isSameFile(link, target);
      return [{ target, is_written_file: Number(fd) > 2 && is_writable && is_file }];
    }),
  );
}

function socketsAmong(
  targets: ReadonlySet<string>,
): Pick<RunningProcess, 'listeners' | 'other_sockets' | 'used_ports'> {
  const isOwn = (inode: string | undefined): boolean => targets.has(`socket:[${inode}]`);
  const rowsOf = (table: string): string[][] =>
    [...linesOf(`/proc/self/net/${table}`)].map((line) => line.trim().split(/\s+/));
  const udp = ['udp', 'udp6']
    .flatMap(rowsOf)
    .filter((row) => isOwn(row[INET.inode]) && row[INET.remote]?.endsWith(':0000'))
    .map((row) => `UDP port ${localAddress(row).port}`);
  const unix = rowsOf('unix')
    .filter((row) => isOwn(row[UNIX.inode]) && row[UNIX.flags] === UNIX_LISTENING)
    .map((row) => `the Unix socket ${row.slice(UNIX.path).join(' ')}`);
  return {
    listeners: listeningSockets()
      .filter((row) => isOwn(row[INET.inode]))
      .map(localAddress),
    other_sockets: [...new Set([...udp, ...unix])],
    used_ports: usedPorts(),
  };
}

/** Returns the TCP ports on which any process of this machine listens. */
export function usedPorts(): number[] {
  return listeningSockets().map((row) => localAddress(row).port);
}

function localAddress(row: readonly string[]): Listener {
  return endpointIn(row[INET.local]);
}
