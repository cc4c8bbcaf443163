import { hash } from 'node:crypto';
import type { Socket } from 'node:net';
import type { Readable } from 'node:stream';
import { inspect } from 'node:util';
import { openSocket } from './access.js';
import { HandlerFailure, LocalFailure } from './app-failures.js';
import { credentialsFrom } from './credentials.js';
import { Transaction, type AppDatabase } from './database.js';
import { parseErrorText } from './errors.js';
import { LineSplitter } from './lines.js';
import { exit, surviveOutput } from './output.js';
import { decodeLine, encodeLine, formatServer, MessageType, parseServers } from './messages.js';
import type { Received, ServerAddress } from './messages.js';
import { ActionLimitError, PendingActions, type AppRequest, type TimedRequest } from './requests.js';

/**
 * Handles one value and returns the response. It must be deterministic: the same values in the same order
 * produce the same responses on every node and in every replay. Use no clock except that of `TimedRequest`,
 * no randomness, and no files or network resources that other processes change.
 */
export type AppHandler = (value: string, request: AppRequest) => string | Promise<string>;

/** The handler of an application with a `later` option. Each request carries its timestamp. */
export type TimedHandler = (value: string, request: TimedRequest) => string | Promise<string>;

/** Optional features of an application. */
export interface AppOptions {
  /**
   * Handles a value from `Client.read` and must not change the state. Every value below `entry` has been
   * applied. An exception fails only that read. Without this option, reads are logged and passed to the main
   * handler.
   */
  readonly read?: AppHandler;
  /**
   * Saves and loads snapshots. Without it, the log is never compacted and is replayed in full at every start.
   */
  readonly state?: AppState;
  /** Lets the application resume from its own database after a restart. Requires `state`. */
  readonly database?: AppDatabase;
  /** The first entry to receive, for an application that commits its own database. Prefer `database`. */
  readonly first?: number;
  /**
   * The path of a client file with the role `app`, needed to connect to the client port of a node with a
   * cluster key. Default: the environment variable PAXOSD_CLIENT. `''` means no credentials.
   */
  readonly credentials?: string;
}

/** Options of an application that uses time, alarms and outbound calls. */
export interface TimedOptions extends Omit<AppOptions, 'read' | 'first'> {
  /**
   * Handles an expired alarm (`request.later`) or the result of a call (`request.call`). The return value is
   * ignored.
   */
  readonly later: (value: string, request: TimedRequest) => unknown;
  readonly read?: TimedHandler;
}

/** Returned by a `save` that has captured the state. Later values are handled while it writes the file. */
export interface BackgroundSave {
  readonly written: Promise<void>;
}

/** Writes the complete application state to a snapshot file and restores it from there. */
export interface AppState {
  // oxlint-disable-next-line typescript/no-invalid-void-type
  save(path: string): void | Promise<void> | Promise<BackgroundSave | undefined>;
  /** Called at most once, before any value. The file may come from an earlier version of the application. */
  load(path: string): void | Promise<void>;
  /**
   * Returns text or bytes that are equal for equal states, given a file that `save` has completed. The nodes
   * compare its hash instead of the file. After a background save, later values are handled while it is pending.
   */
  digest?(path: string): string | Uint8Array | Promise<string | Uint8Array>;
}

/**
 * Thrown by a handler to reject a value. The response is `error: MESSAGE` on every node. Any other exception
 * terminates the process, except in a read handler.
 */
export class AppError extends Error {
  override readonly name = 'AppError';
}

/**
 * Reads the node's address from `-paxos_addr=A -paxos_port=P` (one or two dashes, `=` or a space), or else
 * from the environment variables PAXOS_ADDR and PAXOS_PORT. Throws RangeError if it is missing.
 */
export function readAppAddress(argv: readonly string[], env: NodeJS.ProcessEnv): ServerAddress {
  const host = readFlag(argv, 'paxos_addr') ?? env['PAXOS_ADDR'];
  const port = readFlag(argv, 'paxos_port') ?? env['PAXOS_PORT'];
  if (!host || !port) {
    throw new RangeError(
      'missing node address: pass -paxos_addr=A -paxos_port=P, or set PAXOS_ADDR and PAXOS_PORT',
    );
  }
  return parseServers(`${host}:${port}`)[0] as ServerAddress;
}

function readFlag(argv: readonly string[], name: string): string | undefined {
  for (const [i, argument] of argv.entries()) {
    const match = /^--?([a-z_]+)(?:=(.*))?$/s.exec(argument);
    if (match?.[1] === name) return match[2] ?? argv[i + 1];
  }
  return undefined;
}

/** Time limit for flushing the last responses of a failing application. */
const FINAL_FLUSH_TIMEOUT_MS = 1000;

/** Overload for an application with a `later` handler. Each request carries its timestamp. */
export function serveApp(node: ServerAddress, handle: TimedHandler, options: TimedOptions): Promise<void>;
/**
 * Connects to the node as its application and handles every value of the log in order until the connection
 * closes. Rejects if the node is unreachable or the handler throws.
 */
export function serveApp(node: ServerAddress, handle: AppHandler, options?: AppOptions): Promise<void>;
export async function serveApp(
  node: ServerAddress,
  handle: TimedHandler,
  options?: AnyOptions,
): Promise<void> {
  return serve(node, { ...options, handle });
}

function checkOptions({ first = 0, later, state, database }: Application): void {
  if (later !== undefined && first !== 0) {
    throw new TypeError(
      '`first` cannot be combined with `later`, which starts from the first entry or a snapshot; remove `first`',
    );
  }
  if (database !== undefined && (state === undefined || first !== 0)) {
    throw new TypeError('`database` requires `state`, and cannot be combined with `first`');
  }
}

async function serve(node: ServerAddress, application: Application): Promise<void> {
  checkOptions(application);
  const transaction = application.database && new Transaction(application.database);
  const resume = transaction === undefined ? '' : await transaction.resume();
  const credentials = credentialsFrom(application.credentials);
  const { socket, token } = openSocket(node, { credentials });
  const link: { connected?: true; trouble?: string } = {};
  socket.on(credentials === undefined ? 'connect' : 'secureConnect', () => (link.connected = true));
  socket.on('error', (error) => (link.trouble = credentials?.explain(error) ?? error.message));
  socket.write(hello(application, resume, token));
  const waiting = new WaitingLines(socket);
  const answers = new ResponseBatch(socket);
  try {
    for (;;) {
      let line = waiting.take();
      if (line === undefined) {
        await answers.flush();
        line = await waiting.next();
        answers.begin();
      }
      if (line === undefined) break;
      for (const message of readLine(line, socket.destroyed)) {
        // A save can take minutes, and the earlier responses must not wait for it.
        if (message.save !== '' || message.commit !== '') await answers.flush();
        const applied = take(message, application, transaction, answers);
        if (typeof applied === 'object') answers.flushSoon(); // earlier responses need not wait
        const full = answers.add(typeof applied === 'object' ? await applied : applied);
        if (full !== undefined) await full;
      }
    }
  } catch (error) {
    void answers.flush();
    await flush(socket);
    throw error;
  } finally {
    socket.destroy();
  }
  if (link.connected) return;
  throw new Error(`cannot connect to the node at ${formatServer(node)}: ${link.trouble ?? 'closed'}`);
}

type AnyOptions = Partial<TimedOptions> & Pick<AppOptions, 'first'>;

/** The handler together with its options. */
export type Application = AnyOptions & {
  readonly handle: TimedHandler;
  /** Receives a handler's exception, unless it is an `AppError`. `TestDriver` throws it. */
  readonly onFailure?: (error: unknown) => void;
  /** Tells the SQLite adapter the origin of the snapshot that it is about to load. */
  readonly beforeLoad?: (message: Received) => void;
};

/**
 * Encodes the handshake. With a token it opens no session: none is needed, and the role `app` permits none.
 */
function hello(
  { first = 0, read, state, later }: Application,
  resume: string,
  token: string | undefined,
): string {
  const app = {
    type: MessageType.ClientApp,
    entry: first,
    reads: read !== undefined,
    saves: state !== undefined,
    later: later !== undefined,
    resume,
  };
  if (token !== undefined) return encodeLine({ ...app, token });
  return encodeLine({ type: MessageType.ClientConnectRequest }) + encodeLine(app);
}

/** Approximate maximum length of a batch of responses, in characters. */
const MAX_BATCH_LENGTH = 64 * 1024;

/** Maximum batching delay, so that a slow handler does not hold back earlier responses. */
const MAX_BATCH_DELAY_MS = 10;

/**
 * Batches the responses to one input chunk into one write, as far as they are ready by the end of the tick.
 */
class ResponseBatch {
  readonly #socket: Socket;
  #text = '';
  #soon: NodeJS.Immediate | undefined;
  /** Upper bound on the arrival time of the oldest value in the batch. */
  #began_ms = 0;
  /** Set while the socket applies backpressure. */
  #full: Promise<void> | undefined;

  constructor(socket: Socket) {
    this.#socket = socket;
  }

  /** Returns a promise only if the caller must wait for the socket to drain. */
  add(answer: string | undefined): Promise<void> | undefined {
    if (answer === undefined) return undefined;
    this.#text += answer;
    const mayWait =
      this.#text.length < MAX_BATCH_LENGTH && performance.now() - this.#began_ms < MAX_BATCH_DELAY_MS;
    return mayWait ? undefined : this.flush();
  }

  /** Records that new values have arrived. */
  begin(): void {
    this.#began_ms = performance.now();
  }

  /** Flushes at the end of this tick. */
  flushSoon(): void {
    this.#soon ??= setImmediate(() => void this.flush());
  }

  /** Writes the batch. Under backpressure, returns a promise that resolves when the socket has drained. */
  flush(): Promise<void> | undefined {
    clearImmediate(this.#soon);
    this.#soon = undefined;
    this.begin();
    const text = this.#text;
    this.#text = '';
    if (text !== '' && !this.#socket.write(text) && !this.#socket.destroyed) {
      this.#full ??= drained(this.#socket).then(() => (this.#full = undefined));
    }
    return this.#full;
  }
}

/** The socket is paused while this many lines wait for a slow handler. */
const MAX_WAITING_LINES = 1024;

/**
 * Splits a socket's input into lines. Buffered lines are returned synchronously, because a stream event or
 * promise for each line costs as much as executing the request.
 */
class WaitingLines {
  readonly #socket: Readable;
  #lines: string[] = [];
  #taken = 0;
  readonly #splitter = new LineSplitter();
  #over = false;
  #failure: Error | undefined;
  #wake: (() => void) | undefined;

  constructor(socket: Readable) {
    this.#socket = socket;
    socket.setEncoding('utf8');
    socket.on('data', (chunk: string) => this.#put(chunk));
    // After any close, the last line may be truncated.
    socket.on('close', () => this.#end());
  }

  #put(chunk: string): void {
    for (const line of this.#splitter.put(chunk)) this.#lines.push(line);
    const { failure } = this.#splitter;
    if (failure !== undefined) {
      this.#socket.destroy();
      this.#end(failure);
    }
    if (this.#lines.length >= MAX_WAITING_LINES) this.#socket.pause();
    this.#wake?.();
  }

  #end(failure?: Error): void {
    this.#failure ??= failure;
    if (!this.#over) this.#lines.push(...this.#splitter.end());
    this.#over = true;
    this.#wake?.();
  }

  /** Returns the next buffered line, if any. */
  take(): string | undefined {
    const line = this.#lines[this.#taken++];
    if (line !== undefined) return line;
    this.#lines = [];
    this.#taken = 0;
    if (this.#socket.isPaused()) this.#socket.resume();
    return undefined;
  }

  /** Resolves with the next line, or undefined at the end of input. Rejects if a line is too long. */
  async next(): Promise<string | undefined> {
    for (;;) {
      const line = this.take();
      if (line === undefined && this.#failure !== undefined) throw this.#failure;
      if (line !== undefined || this.#over) return line;
      await new Promise<void>((resolve) => (this.#wake = resolve));
    }
  }
}

/** Decodes a line. A truncated last line of a closed connection is ignored. */
function readLine(line: string, isOver: boolean): Received[] {
  try {
    return decodeLine(line);
  } catch (error) {
    if (isOver) return [];
    throw error;
  }
}

/**
 * Sends the buffered responses, waiting at most `FINAL_FLUSH_TIMEOUT_MS` for the node to read them. Drains the
 * input, because closing a socket with unread data resets the connection and can discard them.
 */
function flush(socket: Socket): Promise<void> {
  return new Promise((resolve) => {
    socket.once('close', () => resolve());
    socket.setTimeout(FINAL_FLUSH_TIMEOUT_MS, () => socket.destroy());
    socket.removeAllListeners('data').resume();
    // Input resets the idle timeout above, so draining needs its own limit.
    socket.end(() => setTimeout(() => socket.destroy(), FINAL_FLUSH_TIMEOUT_MS).unref());
    if (socket.closed) resolve();
  });
}

function drained(socket: Socket): Promise<void> {
  return new Promise((resolve) => {
    const done = (): void => {
      socket.off('drain', done).off('close', done);
      resolve();
    };
    socket.on('drain', done).on('close', done);
  });
}

/** Handles any message. The result is that of `apply`. */
function take(
  message: Received,
  application: Application,
  transaction: Transaction | undefined,
  answers: ResponseBatch,
): ReturnType<typeof apply> {
  if (message.save !== '') transaction?.requireCommits();
  if (message.load !== '') application.beforeLoad?.(message);
  if (message.save !== '' || message.load !== '') return saveOrLoad(message, application.state, answers);
  if (transaction === undefined || message.type !== MessageType.LogResponse) {
    return apply(message, application);
  }
  return transaction.serve(message, () => apply(message, application));
}

/**
 * Applies a message and returns the response line, if one is due. Returns a promise only if the handler does.
 */
export function apply(
  message: Received,
  application: Application,
): string | undefined | Promise<string | undefined> {
  if (message.type === MessageType.Error) {
    const { code, text } = parseErrorText(message.error);
    process.stderr.write(`error from the node: ${code}: ${text}\n`);
  }
  if (message.type !== MessageType.LogResponse) return undefined;
  const actions = application.later && actionsFor(message);
  const onError = (error: unknown): string | undefined => {
    if (error instanceof LocalFailure) throw error;
    if (!(error instanceof AppError)) {
      application.onFailure?.(error instanceof HandlerFailure ? error.cause : error);
    }
    if (error instanceof HandlerFailure) return failureLine(message, error, actions);
    if (!(error instanceof ActionLimitError)) return answerLine(message, rejection(error, message));
    process.stderr.write(`the handler stopped at entry ${message.entry}: ${error.message}\n`);
    return answerLine(message, `error: ${error.message}`, actions);
  };
  const onAnswer = (answer: unknown): string | undefined =>
    typeof answer === 'string'
      ? answerLine(message, answer, actions)
      : onError(new TypeError(`the handler returned ${typeof answer}, not a string`));
  let answer: unknown;
  try {
    answer = answerOf(message, application, actions);
  } catch (error) {
    return onError(error);
  }
  return isThenable(answer) ? Promise.resolve(answer).then(onAnswer, onError) : onAnswer(answer);
}

function actionsFor({ time_ms, read }: Received): PendingActions {
  if (time_ms > 0) return new PendingActions(!read);
  throw new Error(
    'the `later` handler needs timestamps, which this older node does not send; upgrade the node',
  );
}

/** Calls the handler for the message. The result of `later` is awaited but not used as a response. */
function answerOf(
  message: Received,
  { handle, read, later }: Application,
  actions: PendingActions | undefined,
): unknown {
  const { value, id, no, entry } = message;
  // Without `later`, the handler's type admits only these fields.
  const request = actions?.requestOf(message) ?? ({ id, no, entry } as TimedRequest);
  if (!message.later || later === undefined) {
    return (message.read ? (read ?? handle) : handle)(value, request);
  }
  const done = later(value, request);
  return isThenable(done) ? Promise.resolve(done).then(() => '') : '';
}

/**
 * Saves or loads a snapshot and returns the line that reports success or the error. The line of a background
 * save is added to `answers` later.
 */
async function saveOrLoad(
  { entry, save, load }: Received,
  state: AppState | undefined,
  answers: ResponseBatch,
): Promise<string | undefined> {
  const done = { type: MessageType.AppResponse, entry, save, load };
  const failed = (error: unknown): string => {
    process.stderr.write(`${describe(error)}\n`);
    return encodeLine({ ...done, value: error instanceof Error ? error.message : String(error) });
  };
  try {
    if (state === undefined) throw new Error('the application has no save and load handlers');
    const result = await (save === '' ? state.load(load) : state.save(save));
    if (save === '') return encodeLine(done);
    const saved = async (): Promise<string> => encodeLine({ ...done, digest: await digestOf(state, save) });
    if (!isThenable(result?.written)) return await saved();
    void result.written.then(saved, failed).then((line) => answers.add(line) ?? answers.flush());
    return undefined;
  } catch (error) {
    if (error instanceof LocalFailure) throw error;
    return failed(error);
  }
}

/** Returns the hash of the application's digest. It is empty if there is none, which does not fail the save. */
async function digestOf(state: AppState, path: string): Promise<string> {
  if (typeof state.digest !== 'function') return '';
  try {
    return hash('sha256', await state.digest(path));
  } catch (cause) {
    process.stderr.write(`${describe(new Error(`cannot compute the digest of ${path}`, { cause }))}\n`);
    return '';
  }
}

function isThenable(answer: unknown): answer is PromiseLike<unknown> {
  return typeof answer === 'object' && answer !== null && 'then' in answer;
}

/** Returns the response for an `AppError` or a failed read. Throws for any other error. */
function rejection(error: unknown, { entry, read }: Received): string {
  if (error instanceof AppError) return `error: ${error.message}`;
  if (!read) throw new Error(`the handler failed at entry ${entry}`, { cause: error });
  // A read changes no state, so the process can continue. Clients do not receive the details.
  process.stderr.write(`${describe(new Error(READ_FAILED, { cause: error }))}\n`);
  return `error: ${READ_FAILED}`;
}

const READ_FAILED = 'the read handler failed';

/**
 * Logs an exception whose effects have been undone, and returns the response. That has no details, because
 * they may differ between nodes.
 */
function failureLine(
  message: Received,
  { cause }: HandlerFailure,
  actions?: PendingActions,
): string | undefined {
  const { id, no, entry, read, noset } = message;
  const failed = read ? READ_FAILED : 'the handler failed';
  process.stderr.write(`${describe(new Error(`${failed} ${occasionOf(message)}`, { cause }))}\n`);
  actions?.close();
  if (noset) return undefined;
  const value = `error: ${failed}`;
  return encodeLine({ type: MessageType.AppResponse, request: { id, no }, entry, value, read, failed: true });
}

function occasionOf({ entry, later, called, outcome }: Received): string {
  if (!later) return `at entry ${entry}`;
  return `at entry ${entry}, ${called === '' ? 'an alarm' : `the result "${outcome}" of the call "${called}"`}`;
}

function answerLine(
  { id, no, entry, noset, read }: Received,
  answer: string,
  actions?: PendingActions,
): string | undefined {
  actions?.close();
  if (noset) return undefined;
  const type = MessageType.AppResponse;
  if (actions?.isEmpty === false) {
    const { later, call } = actions;
    return encodeLine({ type, request: { id, no }, entry, value: actions.fit(answer), later, call });
  }
  if (id === 0 || no === 0 || entry === 0 || answer === '') {
    return encodeLine({ type, request: { id, no }, entry, value: answer, read });
  }
  // Fast path for the common case: the same bytes as `encodeLine`, without visiting each member.
  const value = JSON.stringify(answer);
  const end = read ? ',"read":true}' : '}';
  return `{"type":${type},"request":{"id":${id},"no":${no}},"entry":${entry},"value":${value}${end}\n`;
}

/** Overload for an application with a `later` handler. Each request carries its timestamp. */
export function runApp(handle: TimedHandler, options: TimedOptions): Promise<never>;
/**
 * Runs an application process: parses its flags, serves the node and exits. The exit code is 0 when the node
 * closes the connection, and 1, with the reason on stderr, when the node is unreachable or the handler fails.
 */
export function runApp(handle: AppHandler, options?: AppOptions): Promise<never>;
export async function runApp(handle: TimedHandler, options?: AnyOptions): Promise<never> {
  surviveOutput();
  try {
    await serve(readAppAddress(process.argv.slice(2), process.env), { ...options, handle });
  } catch (error) {
    process.stderr.write(`${describe(error)}\n`);
    return exit(error instanceof LocalFailure ? error.exit_code : 1);
  }
  return exit(0);
}

export function describe(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  if (error.cause instanceof Error) return `${error.message}: ${error.cause.stack ?? error.cause.message}`;
  return error.cause === undefined ? error.message : `${error.message}: ${inspect(error.cause)}`;
}
