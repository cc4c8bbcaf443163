import { readdirSync, readlinkSync } from 'node:fs';
import { hasCode } from '../../common/errors.js';
import { linesOf } from '../common/lines.js';
import { taggedFor, statOf } from '../common/process-tags.js';

/** The state of a socket that listens, as the system writes it. */
const LISTENING = '0A';

/** By which addresses a connection to 127.0.0.1 is taken, the first that is there. They are written as words of the machine's byte order. */
const TAKEN_BY = [
  ['tcp', /^(0100007F|7F000001)$/],
  ['tcp', /^0{8}$/],
  ['tcp6', /^0{16}(FFFF0000|0000FFFF)(0100007F|7F000001)$/],
  ['tcp6', /^0{32}$/],
] as const;

/** Where things stand in a line of a table of sockets, and in `/proc/PID/stat` behind the program's name. */
const SOCKET = { local: 1, state: 3, inode: 9 } as const;
const PROCESS = { session: 3 } as const;

/** What was found counts for so long: as long as somebody listens at a port nobody else can. */
const FRESH_MS = 500;

/** Says whether a program, or a process that it has started, listens at a port of this machine. */
export class PortOwner {
  readonly #port: number;
  readonly #database: string;
  #found: { readonly session: number; readonly is_own: boolean; readonly until_ms: number } | undefined;

  /** `database`: that of the program. */
  constructor(port: number, database: string) {
    this.#port = port;
    this.#database = database;
  }

  /** `session`: the pid of the process with which it began. Undefined: that can't be told now, as the node has no descriptor left to look. */
  belongsTo(session: number): boolean | undefined {
    const now_ms = performance.now();
    if (this.#found?.session === session && this.#found.until_ms >= now_ms) return this.#found.is_own;
    try {
      const is_own = isOwn(socketsAt(this.#port), session, this.#database);
      this.#found = { session, is_own, until_ms: now_ms + FRESH_MS };
      return is_own;
    } catch {
      return undefined;
    }
  }
}

function isOwn(sockets: ReadonlySet<string>, session: number, database: string): boolean {
  if (sockets.size === 0) return false;
  const left = new Set(sockets);
  for (const pid of membersOf(session)) {
    const links = socketsOf(pid);
    // A program that has become another user's doesn't show its files; nobody else can be in its session.
    if (links === undefined) return true;
    for (const link of links) left.delete(link);
    if (left.size === 0) return true;
  }
  // Some have sessions of their own.
  for (const pid of taggedFor(database)) for (const link of socketsOf(pid) ?? []) left.delete(link);
  return left.size === 0;
}

/** The sockets, by number, that take connections to this port. */
function socketsAt(port: number): Set<string> {
  const end = `:${port.toString(16).toUpperCase().padStart(4, '0')}`;
  for (const [table, address] of TAKEN_BY) {
    // A system without IPv6 has only one of the tables.
    const found = [...listeningIn(linesOf(`/proc/self/net/${table}`))]
      .filter((words) => words[SOCKET.local]?.endsWith(end) === true)
      .filter((words) => address.test(words[SOCKET.local]?.slice(0, -end.length) ?? ''));
    if (found.length > 0) return new Set(found.map((words) => words[SOCKET.inode] ?? ''));
  }
  return new Set();
}

/**
 * The words of each line about a socket that listens. These lines come first, behind the headings. A line for each connection of the last minute
 * follows, and to read those of a busy program would silence the node for so long that another one leads.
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

/** The processes of a session. Most programs listen by the first one, so the others are looked for after it. */
function* membersOf(session: number): Generator<number> {
  yield session;
  for (const pid of readdirSync('/proc').map(Number)) {
    if (!Number.isInteger(pid) || pid === session) continue;
    if (Number(statOf(pid)[PROCESS.session]) === session) yield pid;
  }
}

/** The sockets that a process has open; none if it has ended, undefined if it doesn't show them. */
function socketsOf(pid: number): string[] | undefined {
  const folder = `/proc/${pid}/fd`;
  try {
    return readdirSync(folder).flatMap((name) => socketAt(`${folder}/${name}`));
  } catch (error) {
    if (hasCode(error, 'EACCES')) return undefined;
    if (hasCode(error, 'EMFILE') || hasCode(error, 'ENFILE')) throw error;
    return [];
  }
}

function socketAt(path: string): string[] {
  try {
    return /^socket:\[(\d+)\]$/.exec(readlinkSync(path))?.slice(1) ?? [];
  } catch {
    return [];
  }
}
