/**
 * The protocol between `paxosd exec` and the node on the same machine: JSON lines on a Unix socket, with data
 * in base64. Each connection runs one command. Normally the client sends `run`, and receives `started`, the
 * output and `exit`. Only `exit` confirms that all writes of the command are replicated.
 */
import { closeSync, constants, openSync } from 'node:fs';
import type { Socket } from 'node:net';
import { join } from 'node:path';

export interface RunRequest {
  readonly type: 'run';
  readonly words: readonly string[];
  /** Replaces `words` for a command with `--user`. */
  readonly as?: { readonly user: string; readonly words: readonly string[] };
}

export function runRequest(words: readonly string[], user: string | undefined): RunRequest {
  return user === undefined ? { type: 'run', words } : { type: 'run', words: [], as: { user, words } };
}

export type ExecRequest =
  | RunRequest
  /** The client sends the next input only after `input-taken`, so a signal never waits behind it. */
  | { readonly type: 'input'; readonly data: string }
  | { readonly type: 'input-end' }
  | { readonly type: 'interrupt'; readonly signal: 'SIGINT' | 'SIGTERM' };

/** This node is a replica. The addresses are those of the members. */
export interface NotPrimary {
  readonly type: 'replica';
  readonly self: string;
  readonly primary: string;
  /** The path of the node's own client file, with which to request a switchover; empty without a key. */
  readonly client_file?: string;
}

export type ExecResponse =
  | NotPrimary
  /** The command has not run. */
  | { readonly type: 'refused'; readonly text: string }
  | { readonly type: 'waiting'; readonly text: string }
  | { readonly type: 'started' }
  | { readonly type: 'input-taken' }
  | { readonly type: 'stdout' | 'stderr'; readonly data: string }
  /** The command has exited, and its writes are replicated. */
  | { readonly type: 'exit'; readonly code: number }
  /** The epoch ended first. */
  | { readonly type: 'aborted' };

/** More than the arguments of a command usually may take. */
const MAX_LINE_LENGTH = 4 * 1024 * 1024;

/** Only the node's user, and root, can enter this directory. */
export function socketDirectory(data_dir: string): string {
  return join(data_dir, 'exec');
}

/** Returns a path of the socket that fits into the 108 bytes of its address. It is valid until `close`. */
export function openSocketPath(data_dir: string): { readonly path: string; readonly close: () => void } {
  const fd = openSync(socketDirectory(data_dir), constants.O_RDONLY | constants.O_DIRECTORY);
  return { path: `/proc/self/fd/${fd}/socket`, close: () => closeSync(fd) };
}

export function send(socket: Socket, message: ExecRequest | ExecResponse, onSent?: () => void): void {
  if (socket.writable) socket.write(`${JSON.stringify(message)}\n`, onSent);
}

/** Yields the messages until the connection ends. Throws on an overlong or malformed line. */
export async function* receive<Message>(socket: Socket): AsyncGenerator<Message> {
  let rest = '';
  for await (const text of socket.setEncoding('utf8') as AsyncIterable<string>) {
    const lines = (rest + text).split('\n');
    rest = lines.pop() ?? '';
    if (rest.length > MAX_LINE_LENGTH) throw new Error('a message is too long');
    for (const line of lines) yield JSON.parse(line) as Message;
  }
}
