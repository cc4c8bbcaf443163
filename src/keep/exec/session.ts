/**
 * Runs the command of one `paxosd exec`: waits for its admission, starts it, and relays its standard streams.
 * The node itself starts the command, so that it can pause and kill it together with the program.
 *
 * The command's output and exit code pass through the output gate like a response of the program, so they
 * reveal no write that a failover could undo. If the epoch ends first, the command is killed and the client
 * receives `aborted`. If the client disconnects, the command is terminated.
 */
import type { Socket } from 'node:net';
import { constants } from 'node:os';
import type { Readable } from 'node:stream';
import { setTimeout as pause } from 'node:timers/promises';
import { describeError } from '../../common/errors.js';
import { printable, type Log } from '../../common/logging.js';
import { findProgram } from '../../process/app-command.js';
import { AppPipes } from '../../process/app-pipes.js';
import type { SupervisedProcess } from '../../process/supervised-process.js';
import { findUser, type User } from '../../process/users.js';
import { ABORT_TIMEOUT_MS, commandOptions, type Program } from '../program/process/supervisor.js';
import {
  receive,
  send,
  type ExecRequest,
  type ExecResponse,
  type NotPrimary,
  type RunRequest,
} from './protocol.js';

/** A command waits this long for a failover or a start to complete. */
const ADMISSION_TIMEOUT_MS = 30_000;
const ADMISSION_POLL_MS = 50;

/** The interval at which the client learns why its command does not proceed. */
const NOTICE_MS = 2_000;

/** Shell convention: a command killed by a signal exits with 128 plus the signal number. */
const SIGNALLED = 128;

/** Whether a command can start now. `wait` gives a reason that may be temporary. */
export type Admission =
  | { readonly type: 'ready' }
  | { readonly type: 'wait'; readonly text: string }
  | NotPrimary;

export interface ExecHost {
  readonly program: Pick<Program, 'inContext' | 'startCommand' | 'stop_timeout_ms' | 'working_directory'>;
  readonly admission: () => Admission;
  /** Resolves to `NotPrimary.client_file`. */
  readonly clientFile: () => Promise<string>;
  /** Why replication does not proceed; undefined if it does. */
  readonly problem: () => string | undefined;
  /** Calls `release` once all earlier writes are replicated, and never if the epoch ends first (R4). */
  readonly gate: (release: () => void) => void;
  readonly log: Log;
}

/** Throws unless this node can start a process as the user. */
function permittedUser(text: string): User {
  const user = findUser(text);
  const uid = process.geteuid?.();
  if (uid === 0 || (user.uid === uid && user.gid === process.getegid?.())) return user;
  throw new Error(`--user: the node runs as user ${uid}, and only root can switch to ${printable(text)}`);
}

export class ExecSession {
  readonly #socket: Socket;
  readonly #host: ExecHost;
  #name = '';
  #command: SupervisedProcess | undefined;
  #pipes: AppPipes | undefined;
  #notice: string | undefined;

  constructor(socket: Socket, host: ExecHost) {
    this.#socket = socket;
    this.#host = host;
    socket.on('error', () => socket.destroy());
    const timer = setInterval(() => this.#notify(), NOTICE_MS);
    void this.#read()
      .catch((error: unknown) =>
        host.log('debug', 'keep-exec', `exec connection failed: ${describeError(error)}`),
      )
      .finally(() => {
        clearInterval(timer);
        socket.destroy();
        this.#command?.terminate(ABORT_TIMEOUT_MS, 'SIGHUP');
        this.#pipes?.cut();
      });
  }

  get is_running(): boolean {
    return this.#command !== undefined && this.#socket.writable;
  }

  /** Kills the command, because the epoch ends. */
  abort(): void {
    if (!this.is_running) return;
    const text = `${this.#name} was aborted because this node is no longer the primary; its last writes may be lost`;
    this.#host.log('warn', 'keep-exec', text);
    this.#end({ type: 'aborted' });
    this.#command?.kill();
  }

  #end(response: ExecResponse): void {
    send(this.#socket, response);
    this.#socket.end();
  }

  async #read(): Promise<void> {
    let has_command = false;
    for await (const request of receive<ExecRequest>(this.#socket)) {
      if (request.type === 'run' && !has_command) {
        has_command = true;
        this.#run(request).catch((error: unknown) =>
          this.#end({ type: 'refused', text: describeError(error) }),
        );
      } else if (request.type === 'input') {
        this.#command?.stdin?.write(Buffer.from(request.data, 'base64'), (error) => {
          if (!error) send(this.#socket, { type: 'input-taken' });
        });
      } else if (request.type === 'input-end') this.#command?.stdin?.end();
      else if (request.type === 'interrupt') {
        this.#command?.terminate(this.#host.program.stop_timeout_ms, request.signal);
      }
    }
  }

  /** Rejects only if the command has not started. */
  async #run(request: RunRequest): Promise<void> {
    const [name = '', ...args] = (request.as ?? request).words;
    const user = request.as && permittedUser(request.as.user);
    const { program, admission, gate, log } = this.#host;
    const found = await findProgram(name, program.inContext(commandOptions(name, 'exec')));
    if (typeof found === 'string') {
      throw new Error(
        `${found}. Commands run with the program's PATH, in ${program.working_directory ?? process.cwd()}`,
      );
    }
    const pipes = await AppPipes.open(log, { take: (stream, type) => this.#forward(stream, type) });
    const until_ms = performance.now() + ADMISSION_TIMEOUT_MS;
    let admitted = admission();
    while (admitted.type === 'wait' && performance.now() < until_ms && this.#socket.writable) {
      await pause(ADMISSION_POLL_MS);
      admitted = admission();
    }
    if (admitted.type !== 'ready' || !this.#socket.writable) {
      pipes.drop();
      if (admitted.type === 'wait') throw new Error(admitted.text);
      if (admitted.type === 'replica') this.#end({ ...admitted, client_file: await this.#host.clientFile() });
      return;
    }
    // No `await` separates the admission from the start, so the epoch cannot end between them.
    const command = program.startCommand({
      file: found[0] ?? name,
      args,
      pipes,
      has_input: true,
      user,
    });
    this.#command = command;
    this.#pipes = pipes;
    // The arguments are not logged, because they may contain a password.
    this.#name = `the command ${printable(name)}`;
    log('info', 'keep-exec', `running ${this.#name} for a local administrator`);
    send(this.#socket, { type: 'started' });
    const { code, signal, reason } = await command.exited;
    if (code === undefined && signal === undefined) throw new Error(`${name} ${reason}`);
    log('info', 'keep-exec', `${this.#name} ${reason}`);
    await command.drained;
    const status = code ?? SIGNALLED + constants.signals[signal ?? 'SIGKILL'];
    if (this.is_running) gate(() => this.#end({ type: 'exit', code: status }));
  }

  /** Buffers one read at a time, so a slow client or slow replication blocks the command. */
  #forward(stream: Readable, type: 'stdout' | 'stderr'): void {
    stream.on('error', () => undefined);
    stream.on('data', (data: Buffer) => {
      stream.pause();
      if (this.is_running) {
        this.#host.gate(() =>
          send(this.#socket, { type, data: data.toString('base64') }, () => stream.resume()),
        );
      }
    });
  }

  #notify(): void {
    const admitted = this.#command === undefined ? this.#host.admission() : undefined;
    const text = admitted?.type === 'wait' ? admitted.text : this.#host.problem();
    if (text !== undefined && text !== this.#notice) send(this.#socket, { type: 'waiting', text });
    this.#notice = text;
  }
}
