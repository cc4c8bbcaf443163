/**
 * Checks whether the program, or a process that it started, listens on a local port. Any other listener, such
 * as a copy of the program that was started by hand, could acknowledge writes that are not replicated, so the
 * proxy must not connect clients to it (R7 in docs/design/replication.md).
 *
 * The listening sockets come from `/proc/net/tcp` and `tcp6`, and are matched with the descriptors of the
 * program's processes. Several sockets can share a port, and the program must have all of them.
 */
import { SocketAddress } from 'node:net';
import { linesOf } from '../../common/lines.js';
import { markOf } from '../../../process/process-tags.js';
import { openFilesOf, processInfo } from '../../../process/processes.js';
import { ProcessTree } from '../../../process/process-tree.js';
import { plainHost } from '../../../net/common/hosts.js';
import { hasAddress } from '../../../net/common/local-address.js';

/** The value of the state column for a listening socket. */
const LISTENING = '0A';

/** The addresses on which a program can be reached, in order of preference. */
export const LOOPBACK_HOSTS = ['127.0.0.1', '::1'] as const;
export type LoopbackHost = (typeof LOOPBACK_HOSTS)[number];

/**
 * The bound addresses that accept a connection to each host; the first match wins. `/proc` prints them in
 * host byte order.
 */
const ACCEPTED_BY = {
  '127.0.0.1': [
    ['tcp', /^(0100007F|7F000001)$/],
    ['tcp', /^0{8}$/],
    ['tcp6', /^0{16}(FFFF0000|0000FFFF)(0100007F|7F000001)$/],
    ['tcp6', /^0{32}$/],
  ],
  '::1': [
    ['tcp6', /^0{24}(01000000|00000001)$/],
    ['tcp6', /^0{32}$/],
  ],
} as const;

/** Columns of `/proc/net/tcp`. */
export const SOCKET = { local: 1, remote: 2, state: 3, inode: 9 } as const;

/**
 * The kernel searches its table of all connections for as many rows as are read, so each read asks for one.
 */
const ROW_BYTES = 150;

/** Results are cached for this long. While one process listens on a port, no other can. */
const CACHE_MS = 500;

export class PortOwner {
  readonly #port: number;
  readonly #cache_ms: number;
  readonly #pids: () => readonly number[];
  /** The oldest process of the program that was last seen to have the listening socket. */
  pid: number | undefined;
  /** The listening sockets at the last check. */
  #sockets = '';
  #cached: { readonly host: LoopbackHost; readonly is_own: boolean; readonly until_ms: number } | undefined;

  /** `pids` returns the program's processes. */
  constructor(port: number, pids: () => readonly number[], cache_ms = CACHE_MS) {
    this.#cache_ms = cache_ms;
    this.#port = port;
    this.#pids = pids;
  }

  /** Returns undefined if the node is out of file descriptors. */
  isProgram(host: LoopbackHost = '127.0.0.1'): boolean | undefined {
    const now_ms = performance.now();
    if (this.#cached?.host === host && this.#cached.until_ms > now_ms) return this.#cached.is_own;
    try {
      const sockets = socketsAt(this.#port, host);
      if (!this.#isUnchanged(sockets)) {
        this.pid = sockets.length === 0 ? undefined : ownerOf(sockets, this.#pids());
      }
      this.#sockets = sockets.join();
      const is_own = this.pid !== undefined;
      this.#cached = { host, is_own, until_ms: now_ms + this.#cache_ms };
      return is_own;
    } catch {
      return undefined;
    }
  }

  /** Whether the last owner still has the same sockets. This saves a scan of all processes. */
  #isUnchanged(sockets: readonly string[]): boolean {
    if (this.pid === undefined || sockets.join() !== this.#sockets) return false;
    const files = openFilesOf(this.pid);
    return sockets.every((socket) => files?.includes(socket) === true);
  }
}

/** Returns the first of `pids` that has one of the sockets, provided that together they have all. */
function ownerOf(sockets: readonly string[], pids: readonly number[]): number | undefined {
  const left = new Set(sockets);
  let owner: number | undefined;
  let hidden: number | undefined;
  for (const pid of pids) {
    const files = openFilesOf(pid);
    if (files === undefined) hidden ??= pid;
    for (const file of files ?? []) if (left.delete(file)) owner ??= pid;
    if (left.size === 0) return owner;
  }
  // A process that is not dumpable hides its descriptors. The port was free when the program started, so
  // such a process of the program is assumed to be the listener.
  return hidden;
}

/** The program of this cluster, as the primary reports it. */
export interface PrimaryProgram {
  /** The primary's IP address, if it is known. */
  readonly host: string | undefined;
  /** A process of the program, on the primary's machine. */
  readonly pid: number | undefined;
}

/** The last result of `isUsedByOther` for each port, which saves a scan of all processes. */
const listeners = new Map<number, { readonly key: string; readonly is_other: boolean }>();

/**
 * Whether `port` has a listener that a failover would not stop. The primary may run on this machine too, so
 * its program is exempt. The program of another cluster is not.
 */
export async function isUsedByOther(port: number, primary: PrimaryProgram): Promise<boolean> {
  const sockets = socketsAt(port, '127.0.0.1');
  if (sockets.length === 0) return false;
  const key = [primary.host, primary.pid, ...sockets].join();
  if (listeners.get(port)?.key !== key) {
    listeners.set(port, { key, is_other: !(await belongTo(primary, sockets)) });
  }
  // A program that exits during the scan has no owner, but its port is free.
  return listeners.get(port)?.is_other === true && socketsAt(port, '127.0.0.1').join() === sockets.join();
}

async function belongTo({ host, pid }: PrimaryProgram, sockets: readonly string[]): Promise<boolean> {
  // Machines that boot from one image often assign the same pids.
  if (host === undefined || !(await hasAddress(host))) return false;
  // The primary checks its own ports, which has to suffice if it reports no pid.
  if (pid === undefined) return true;
  const session = processInfo(pid)?.session;
  if (session === undefined || session === 0) return false;
  // Each run has a session of its own. The tag alone would miss Redis, which overwrites its environment.
  const mark = markOf(pid);
  const tree = new ProcessTree({ roots: [pid, session], ...(mark !== undefined && { mark }) });
  tree.update();
  const pids = tree.members.map((member) => member.pid);
  return ownerOf(sockets, pids) !== undefined;
}

/** Returns the sockets that accept connections to `host` and `port`, named as in `/proc/PID/fd`. */
export function socketsAt(port: number, host: LoopbackHost): string[] {
  const suffix = `:${port.toString(16).toUpperCase().padStart(4, '0')}`;
  // A kernel without IPv6 has only one of the tables.
  const tables = new Map<string, string[][]>();
  for (const [table, address] of ACCEPTED_BY[host]) {
    const rows = tables.get(table) ?? [...listeningIn(linesOf(`/proc/self/net/${table}`, ROW_BYTES))];
    tables.set(table, rows);
    const found = rows
      .filter((row) => row[SOCKET.local]?.endsWith(suffix) === true)
      .filter((row) => address.test(row[SOCKET.local]?.slice(0, -suffix.length) ?? ''));
    if (found.length > 0) return found.map((row) => `socket:[${row[SOCKET.inode]}]`);
  }
  return [];
}

/** Returns the columns of every listening TCP socket. */
export function listeningSockets(): string[][] {
  return ['tcp', 'tcp6'].flatMap((table) => [...listeningIn(linesOf(`/proc/self/net/${table}`, ROW_BYTES))]);
}

/** `/proc` prints an address as 32-bit words, which are little-endian on all supported machines. */
export function endpointIn(column = ''): { readonly host: string; readonly port: number } {
  const [words = '', port = ''] = column.split(':');
  const bytes = Buffer.from(words, 'hex').swap32();
  const address = bytes.toString('hex').replaceAll(/.{4}(?=.)/g, '$&:');
  const host = bytes.length === 4 ? bytes.join('.') : new SocketAddress({ address, family: 'ipv6' }).address;
  return { host: plainHost(host), port: Number.parseInt(port, 16) };
}

/** Returns the TCP ports on which the processes listen, at any address, in ascending order. */
export function portsOf(pids: readonly number[]): number[] {
  const sockets = new Set(pids.flatMap((pid) => openFilesOf(pid) ?? []));
  const ports = listeningSockets()
    .filter((row) => sockets.has(`socket:[${row[SOCKET.inode]}]`))
    .map((row) => Number.parseInt(row[SOCKET.local]?.split(':')[1] ?? '', 16));
  return [...new Set(ports)].sort((a, b) => a - b);
}

/**
 * Yields the columns of each listening socket. These rows come first, after the heading. The rest lists every
 * recent connection, and reading it on a busy machine would block the node long enough to cause an election.
 */
export function* listeningIn(table: Iterable<string>): Generator<string[]> {
  let is_first = true;
  for (const line of table) {
    const words = line.trim().split(/\s+/);
    if (words[SOCKET.state] === LISTENING) yield words;
    else if (!is_first) return;
    is_first = false;
  }
}
