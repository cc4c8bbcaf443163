/**
 * The connection between a node and its replica process, for everything that is not a log entry: JSON lines
 * on a Unix socket, in a directory that only the node's user can enter. The node calls the `Methods`, and the
 * replica process also sends a `Notice` by itself. If the process exits, every pending request is rejected.
 */
import { closeSync, mkdirSync, openSync, rmSync } from 'node:fs';
import { connect, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import type { CopyProgress } from '../../cluster/program/program-status.js';
import { describeError } from '../../common/errors.js';
import type { LogCode } from '../../common/log-codes.js';
import type { Log, LogLevel } from '../../common/logging.js';
import type { Cut, CutRequest } from '../capture/capture.js';
import type { PathAlias } from '../fs/aliases.js';

export interface DirectorySettings {
  /** The directory with links resolved, and the node's state directory for it. */
  readonly path: string;
  readonly state_path: string;
  /** The absolute path of the directory as the user named it. */
  readonly configured_path: string;
  /** The program's other paths to the files. Only a promotion needs them. */
  readonly aliases?: readonly PathAlias[] | undefined;
  /** Whether the marker in the state directory refers to a part of the log that this node has. */
  readonly is_own: boolean;
  readonly journal: string;
  readonly entry: number;
  readonly ignore: readonly string[];
  /** Relative paths that belong to the node, such as its data directory. */
  readonly private_paths: readonly string[];
  /** The one of them that is the node's data directory, if that is inside the directory. */
  readonly own_path?: string | undefined;
}

export interface DirectoryStatus {
  readonly files: number;
  readonly bytes: number;
  readonly ignore: readonly string[];
  readonly watches: number;
  readonly max_watches: number | null;
  /** On a replica: whether the directory has been equal to the store, and why it cannot be updated. */
  readonly is_ready: boolean;
  readonly problem?: string | undefined;
  /** See `CheckoutScheduler.is_conflict`. */
  readonly is_conflict?: boolean | undefined;
  /** See `Owners.is_flattened`. */
  readonly lacks_owners?: boolean | undefined;
  /** See `RetiredFiles.notes`. */
  readonly in_use: readonly string[];
  /** On the primary: the files that are expensive to compare, and the progress of a large cut. */
  readonly costly: readonly string[];
  readonly staged_bytes: number;
  readonly copy?: CopyProgress | undefined;
}

export interface Methods {
  /** Maintains the directory as a replica. */
  follow(request: DirectorySettings): Promise<true>;
  /** Brings the directory up to date and starts to capture it. False if the replica is in another epoch. */
  promote(request: DirectorySettings & { readonly epoch: number }): Promise<boolean>;
  cut(request: CutRequest): Promise<Cut>;
  /** Reports whether the program is paused because the log has not confirmed its epoch. */
  pause(request: { readonly is_paused: boolean }): Promise<true>;
  /** On the primary: replaces the ignore patterns, from the next request for a cut on. */
  setPatterns(request: { readonly ignore: readonly string[] }): Promise<true>;
  isLatest(request: object): Promise<boolean>;
  /** On a replica that is stopping: writes the commits that it has received, as far as time allows. */
  finish(request: object): Promise<true>;
  /** Stops using the directory, after the program has exited. */
  release(request: object): Promise<true>;
  status(request: {
    readonly pids: readonly number[];
    readonly entry: number;
    readonly is_serving?: boolean;
  }): Promise<DirectoryStatus>;
}

type Request<M extends keyof Methods> = Parameters<Methods[M]>[0];
type Result<M extends keyof Methods> = Awaited<ReturnType<Methods[M]>>;

/**
 * `changed`: the first event since a cut without output. `busy`: the program is changing many files, so a cut
 * is due without waiting for output. With a backlog, the program must also be paused.
 */
export type Notice =
  | { readonly type: 'changed' }
  | { readonly type: 'busy'; readonly has_backlog: boolean }
  | { readonly type: 'log'; readonly level: LogLevel; readonly code: LogCode; readonly text: string };

type Response =
  | Notice
  | { readonly type: 'result'; readonly id: number; readonly result?: unknown; readonly error?: string };

/** Returns the directory of the socket, and creates it if necessary. */
export function controlDirectory(replica_dir: string): string {
  const path = join(replica_dir, 'control');
  mkdirSync(path, { recursive: true, mode: 0o700 });
  return path;
}

/** A socket path is limited to 107 bytes, so it is reached through a descriptor of its directory. */
function openSocketDirectory(directory: string): { fd: number; path: string } {
  const fd = openSync(controlDirectory(directory), 'r');
  return { fd, path: `/proc/self/fd/${fd}/socket` };
}

function send(socket: Socket | undefined, message: object): void {
  socket?.write(`${JSON.stringify(message)}\n`);
}

/** A cut is a line of megabytes, for which split2 takes quadratic time. */
function onLines(socket: Socket, onLine: (line: string) => void): void {
  const pieces: Buffer[] = [];
  socket.on('data', (bytes: Buffer) => {
    let start = 0;
    for (let end = bytes.indexOf('\n'); end >= 0; end = bytes.indexOf('\n', start)) {
      onLine(Buffer.concat([...pieces.splice(0), bytes.subarray(start, end)]).toString());
      start = end + 1;
    }
    if (start < bytes.length) pieces.push(bytes.subarray(start));
  });
}

/** Serves the latest connection. Returns a function that sends a notice to it. */
export function serveControl(directory: string, methods: Methods): (notice: Notice) => void {
  const { path } = openSocketDirectory(directory);
  let current: Socket | undefined;
  rmSync(path, { force: true });
  createServer((socket) => {
    current?.destroy();
    current = socket.unref().on('error', () => undefined);
    onLines(socket, (line) => {
      const { id, method, request } = JSON.parse(line) as {
        id: number;
        method: keyof Methods;
        request: never;
      };
      methods[method](request).then(
        (result) => send(socket, { type: 'result', id, result }),
        (error: unknown) => send(socket, { type: 'result', id, error: describeError(error) }),
      );
    });
  })
    .listen(path)
    .unref();
  return (notice) => send(current, notice);
}

/** The replica process is not running, or has exited during a request. */
export class ReplicaUnavailableError extends Error {}

export async function unlessUnavailable<T>(request: Promise<T>, fallback: T): Promise<T> {
  try {
    return await request;
  } catch (error) {
    if (error instanceof ReplicaUnavailableError) return fallback;
    throw error;
  }
}

/** The node's end. It connects on demand, because the replica process may be restarted. */
export class ControlClient {
  readonly #directory: string;
  readonly #log: Log;
  readonly #pending = new Map<number, { resolve: (result: never) => void; reject: (error: Error) => void }>();
  #socket: Socket | undefined;
  #id = 0;
  /**
   * Set by a `changed` notice, and by a `status` request, which marks the files that change without events.
   */
  has_changes = false;
  onChanged: () => void = () => undefined;
  onBusy: (has_backlog: boolean) => void = () => undefined;

  constructor(directory: string, log: Log) {
    this.#directory = directory;
    this.#log = log;
  }

  request<M extends keyof Methods>(method: M, request: Request<M>): Promise<Result<M>> {
    return new Promise((resolve, reject) => {
      this.#socket ??= this.#connect();
      this.#id++;
      this.#pending.set(this.#id, { resolve, reject });
      send(this.#socket, { id: this.#id, method, request });
      if (method === 'status') this.has_changes = true;
    });
  }

  #connect(): Socket {
    const { fd, path } = openSocketDirectory(this.#directory);
    const socket = connect(path).on('error', () => undefined);
    onLines(socket, (line) => this.#receive(line));
    return socket.once('close', () => {
      closeSync(fd);
      this.#socket = undefined;
      for (const { reject } of this.#pending.values()) {
        reject(new ReplicaUnavailableError('the replica process is not running'));
      }
      this.#pending.clear();
    });
  }

  #receive(line: string): void {
    const response = JSON.parse(line) as Response;
    if (response.type === 'changed') {
      this.has_changes = true;
      return this.onChanged();
    }
    if (response.type === 'busy') return this.onBusy(response.has_backlog);
    if (response.type === 'log') return this.#log(response.level, response.code, response.text);
    const pending = this.#pending.get(response.id);
    this.#pending.delete(response.id);
    if (response.error === undefined) pending?.resolve(response.result as never);
    else pending?.reject(new Error(response.error));
  }

  /** Removes the socket too, because some tools refuse to copy a directory that contains one. */
  close(): void {
    this.#socket?.destroy();
    rmSync(join(this.#directory, 'control'), { recursive: true, force: true });
  }
}
