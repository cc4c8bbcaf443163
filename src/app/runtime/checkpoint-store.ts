/**
 * The checkpoints in a data directory (spec.md, "Checkpoints"). Each is a file in `checkpoints` that is named
 * after its token, and consists of checksummed lines like the journal's:
 *
 *     <crc> {"responses":[{"entry":…,"value":…,"actions":…},…]}     no `value` if it was too large to send
 *     <crc> {"open":[…]}                                            pending alarms and calls, as in a snapshot
 *     <crc> {"end":{"version":1,"token":…,"lines":…,"entry":…,"has_time":…,"time_ms":…}}
 *
 * Invariants:
 *
 * - Tokens are random, so the token in a database of another node or cluster names no file here.
 * - A file that is incomplete, damaged or unreadable counts as absent, which only costs a `load`.
 * - Operations run in the order of their calls, so `discard` also removes a checkpoint that is being written.
 */
import { join } from 'node:path';
import { describeError, hasCode } from '../../common/errors.js';
import type { Log } from '../../common/logging.js';
import { forEachInSlices } from '../../common/slices.js';
import { entry as entryOf, type Entry } from '../../core/types/ids.js';
import type { PendingAction } from '../../core/types/pending-action.js';
import type { CachedResponse } from '../../core/types/snapshot.js';
import { textOf } from '../../core/types/value.js';
import { lineOf, NEWLINE, textOfLine } from '../../journal/format.js';
import { removeIfExists } from '../../journal/segment.js';
import { writeFully, type Storage, type StorageFile } from '../../journal/storage.js';
import type { CheckpointState, StoredCheckpoint } from '../stream/committer.js';

const VERSION = 1;

const TOKEN_BYTES = 16;
const TOKEN = /^[0-9a-f]{32}$/;

/** The newest may not have been committed, and a power failure may undo the commit of the one before. */
const RETAINED_CHECKPOINTS = 3;

/** The approximate length of a line. Other work can run between two lines. */
const LINE_LENGTH = 64 * 1024;

/** The number of lines that are parsed in one step. */
const SLICE_LINES = 4;

/** The approximate length of a response or an action in addition to its value. */
const ITEM_LENGTH = 32;

export interface Checkpoint extends CheckpointState, StoredCheckpoint {
  readonly answers: readonly CachedResponse[];
}

/** Lazily returns the cached responses from entry `first` to below `end`. */
export type CachedResponses = (first: Entry, end: Entry) => Iterable<CachedResponse>;

export interface CheckpointStoreOptions {
  readonly storage: Storage;
  /** The data directory. */
  readonly directory: string;
  readonly randomHex: (bytes: number) => string;
  readonly log: Log;
}

interface StoredResponse {
  readonly entry: Entry;
  readonly value?: string | undefined;
  readonly actions?: number | undefined;
}

interface Line {
  readonly responses?: readonly StoredResponse[];
  readonly open?: readonly PendingAction[];
  readonly end?: Omit<CheckpointState, 'open'> & { version: number; token: string; lines: number };
}

export class CheckpointStore {
  readonly #options: CheckpointStoreOptions;
  readonly #path: string;
  #queue: Promise<unknown> = Promise.resolve();
  /** The tokens that the database may hold, oldest first. */
  #retained: readonly string[] = [];
  /** Whether none has been written since `discard` succeeded. */
  #is_empty = false;

  constructor(options: CheckpointStoreOptions) {
    this.#options = options;
    this.#path = join(options.directory, 'checkpoints');
  }

  #enqueue<Result>(operation: () => Promise<Result>): Promise<Result> {
    const result = this.#queue.then(operation);
    this.#queue = result.catch(() => undefined);
    return result;
  }

  /** Returns the checkpoint of the token that the database holds, if there is one. Never rejects. */
  read(token: string): Promise<Checkpoint | undefined> {
    // The token comes from the application, and becomes part of a path.
    if (!TOKEN.test(token)) return Promise.resolve(undefined);
    return this.#enqueue(async () => {
      try {
        const checkpoint = await parse(token, await this.#readFile(token));
        this.#retained = [token];
        return checkpoint;
      } catch (error) {
        if (!hasCode(error, 'ENOENT')) this.#warn(`cannot read the checkpoint ${token}`, error);
        return undefined;
      }
    });
  }

  async #readFile(token: string): Promise<Buffer> {
    const file = await this.#options.storage.open(join(this.#path, token), 'read');
    try {
      const bytes = Buffer.alloc(file.size);
      return bytes.subarray(0, await file.read(bytes, 0));
    } finally {
      await file.close();
    }
  }

  /** See `CommitterOptions.write`. */
  write(
    responses: CachedResponses,
    prepared: Entry,
    complete: () => Promise<CheckpointState | undefined>,
  ): Promise<StoredCheckpoint | undefined> {
    return this.#enqueue(async () => {
      try {
        return await this.#write(responses, prepared, complete);
      } catch (error) {
        this.#warn(`cannot write a checkpoint in ${this.#path}`, error);
        return undefined;
      }
    });
  }

  async #write(
    responses: CachedResponses,
    prepared: Entry,
    complete: () => Promise<CheckpointState | undefined>,
  ): Promise<StoredCheckpoint | undefined> {
    const { storage, randomHex } = this.#options;
    this.#is_empty = false;
    await this.#makeDirectory();
    await this.#removeExcept(this.#retained);
    const token = randomHex(TOKEN_BYTES);
    const file = await storage.open(join(this.#path, token), 'create');
    try {
      const writer = new LineWriter(file);
      await writer.writeResponses(responses(entryOf(0), prepared));
      await file.datasync();
      await storage.syncDirectory(this.#path);
      const state = await complete();
      if (state === undefined) return undefined;
      const { open, ...position } = state;
      await writer.writeResponses(responses(prepared, state.entry));
      for (const batch of inBatches(open)) await writer.write({ open: batch });
      await writer.write({ end: { version: VERSION, token, lines: writer.lines, ...position } });
      await file.datasync();
      this.#retained = [...this.#retained, token].slice(1 - RETAINED_CHECKPOINTS);
      return { token, bytes: writer.bytes };
    } finally {
      await file.close();
    }
  }

  async #makeDirectory(): Promise<void> {
    const { storage, directory } = this.#options;
    if ((await this.#list()) !== undefined) return;
    await storage.makeDirectory(this.#path);
    await storage.syncDirectory(directory);
  }

  /** Durably removes all checkpoints. Rejects if one may remain. */
  discard(): Promise<void> {
    return this.#enqueue(async () => {
      if (this.#is_empty) return;
      this.#retained = [];
      const has_directory = await this.#removeExcept([]);
      if (has_directory) await this.#options.storage.syncDirectory(this.#path);
      this.#is_empty = true;
    });
  }

  /** Returns whether the directory exists. */
  async #removeExcept(tokens: readonly string[]): Promise<boolean> {
    const names = await this.#list();
    for (const name of names ?? []) {
      if (!TOKEN.test(name) || tokens.includes(name)) continue;
      await removeIfExists(this.#options.storage, join(this.#path, name));
    }
    return names !== undefined;
  }

  #list(): Promise<string[] | undefined> {
    return this.#options.storage.list(this.#path).catch((error: unknown) => {
      if (hasCode(error, 'ENOENT')) return undefined;
      throw error;
    });
  }

  #warn(what: string, error: unknown): void {
    const text = `${what}: ${describeError(error)}; without it, the application must load a snapshot when it starts`;
    this.#options.log('warn', 'app-state-file', text);
  }
}

class LineWriter {
  lines = 0;
  bytes = 0;

  constructor(private readonly file: StorageFile) {}

  async write(line: Line): Promise<void> {
    const bytes = lineOf(JSON.stringify(line));
    await writeFully(this.file, bytes, this.bytes);
    this.lines++;
    this.bytes += bytes.length;
  }

  async writeResponses(responses: Iterable<CachedResponse>): Promise<void> {
    for (const batch of inBatches(toStored(responses))) await this.write({ responses: batch });
  }
}

function* toStored(responses: Iterable<CachedResponse>): Generator<StoredResponse, void> {
  for (const [entry, value, actions] of responses) {
    yield { entry, value: value === undefined ? undefined : textOf(value), actions };
  }
}

function* inBatches<Item extends { readonly value?: string | undefined }>(
  items: Iterable<Item>,
): Generator<Item[], void> {
  let batch: Item[] = [];
  let length = 0;
  for (const item of items) {
    batch.push(item);
    length += ITEM_LENGTH + (item.value?.length ?? 0);
    if (length < LINE_LENGTH) continue;
    yield batch;
    batch = [];
    length = 0;
  }
  if (batch.length > 0) yield batch;
}

/** Throws at a line that is damaged. */
function* linesOf(bytes: Buffer): Generator<Line, void> {
  for (let start = 0, number = 1; start < bytes.length; number++) {
    const end = bytes.indexOf(NEWLINE, start) + 1;
    const text = end === 0 ? undefined : textOfLine(bytes.subarray(start, end));
    if (text === undefined) throw new Error(`line ${number} is damaged`);
    yield JSON.parse(text) as Line;
    start = end;
  }
}

/** Rejects if the file is incomplete or damaged. */
async function parse(token: string, bytes: Buffer): Promise<Checkpoint> {
  const answers: CachedResponse[] = [];
  const open: PendingAction[] = [];
  const ends: Line['end'][] = [];
  const take = (line: Line): void => {
    for (const { entry, value, actions } of line.responses ?? []) {
      answers.push(actions === undefined ? [entry, value] : [entry, value, actions]);
    }
    open.push(...(line.open ?? []));
    ends.push(line.end);
  };
  await forEachInSlices(linesOf(bytes), take, SLICE_LINES);
  const end = ends.pop();
  if (end?.token !== token || end.lines !== ends.length) throw new Error('it is incomplete');
  if (end.version !== VERSION) {
    throw new Error(`it has version ${end.version}, but this release supports ${VERSION}`);
  }
  const { entry, has_time, time_ms } = end;
  return { token, bytes: bytes.length, entry, has_time, time_ms, open, answers };
}
