import {
  closeSync,
  constants,
  fdatasyncSync,
  ftruncateSync,
  mkdirSync,
  openSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  truncateSync,
  watch,
  writeFileSync,
  type FSWatcher,
} from 'node:fs';
import { copyFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { InitialDatabaseWriter, ChangesetError, writeChangeset } from '../sqlite/changeset.js';
import {
  respondToEpochCheck,
  applyEntry,
  loadEpochs,
  MAX_FILES,
  NO_EPOCH,
  parseChunk,
  saveEpochs,
  formatEpochCheck,
  type Action,
  type Epochs,
  type FileChunk,
} from '../common/log-entries.js';
import { ChunkSpool } from './chunk-spool.js';
import { linesOf } from '../common/lines.js';
import { processIdentity, PositionFile } from './applied-position.js';
import { takeSpare, SpareCopy, sparePath } from './spare-copy.js';
import { MAX_CHUNKS_IN_FLIGHT } from '../common/log-entries.js';
import { loadSnapshot, saveSnapshot, sizeOf, type ReplicaFiles } from './snapshot.js';
import type { Log } from '../../common/logging.js';

/** The files of a kept copy, in a folder of its own. */
export const REPLICA_FILES = {
  /** The database, as the log has it; the first one, if there are several. */
  database: 'data.db',
  /** The epoch that the copy has got to; absent while it isn't known. In a folder by itself: whoever watches that isn't woken for each change. */
  epoch: join('told', 'epoch.json'),
  /** Parts of a change that isn't whole yet, one in each line. */
  parts: 'parts',
  /** How far the copy has got; absent while another one can't go on with its files. */
  position: 'position',
  /** Changes that didn't fit, one in each line: its epoch and number. */
  unfit: 'unfit',
} as const;

/** Where a copy has the database of this number. */
export function replicaPath(folder: string, number: number): string {
  return join(folder, number === 0 ? REPLICA_FILES.database : `data-${number + 1}.db`);
}

/** How large the databases of a copy are together. */
export function replicaBytes(folder: string): number {
  const sizes = Array.from({ length: MAX_FILES }, (_, number) => sizeOf(replicaPath(folder, number)));
  return sizes.reduce((sum, bytes) => sum + bytes, 0);
}

/**
 * The copy of a kept program's database: what a node's application does with the log of such a program (docs/explanation/sqlite-replication.md). All that it needs
 * is in the log, or in a saved state; so the files of an earlier life are thrown away, unless `position.ts` says that they are whole.
 */
export class Replica {
  readonly #folder: string;
  /** Those that were opened, by number. */
  readonly #databases: (number | undefined)[] = [];
  readonly #spares: SpareCopy[] = [];
  /** Those that come for the first time, by number. */
  #arriving: (InitialDatabaseWriter | undefined)[] = [];
  /** The parts of a later change, until its last one comes. */
  readonly #parts: ChunkSpool;
  #epochs: Epochs = NO_EPOCH;
  readonly #unfit: Set<string>;
  /** Writes the change of the present value; and what else is left to be done of it. */
  #write: (() => void) | undefined;
  #rest: (() => void) | undefined;
  readonly #position: PositionFile;
  /** The first entry that it needs; 0: it has to begin with a saved state, or with the whole log. */
  readonly first: number;

  /** `node`: the process for which it is run. */
  constructor(folder: string, node = processIdentity(process.ppid)) {
    this.#folder = folder;
    mkdirSync(dirname(this.#path('epoch')), { recursive: true });
    this.#parts = new ChunkSpool(this.#path('parts'), (number) => this.#database(number));
    this.#unfit = new Set(linesOf(this.#path('unfit')));
    this.#position = new PositionFile(this.#path('position'), (number) => replicaPath(folder, number), node);
    this.first = this.#resume();
    if (this.first === 0) this.#reset();
  }

  #reset(): void {
    this.#forget();
    this.#position.forget();
    for (const name of ['epoch', 'parts'] as const) rmSync(this.#path(name), { force: true });
    for (let number = 0; number < MAX_FILES; number++) {
      const path = replicaPath(this.#folder, number);
      for (const file of [path, sparePath(path)]) rmSync(file, { force: true });
    }
    this.#database(0);
  }

  /** Goes on with the files that are there. Gives back the first entry that they lack, or 0 if they can't be used. */
  #resume(): number {
    const position = this.#position.read();
    const parts = this.#path('parts');
    if (position === undefined || sizeOf(parts) < position.parts_bytes) return 0;
    const { entry, epochs, parts_bytes } = position;
    try {
      // This tells, too, what the system could not write since.
      for (let number = 0; number < epochs.files; number++) fdatasyncSync(this.#database(number));
    } catch {
      return 0;
    }
    if (parts_bytes === 0) rmSync(parts, { force: true });
    else truncateSync(parts, parts_bytes);
    this.#epochs = epochs;
    for (let number = 0; number < epochs.files; number++)
      this.#spares[number] = new SpareCopy(replicaPath(this.#folder, number), this.#database(number), true);
    this.#publishEpoch();
    return entry;
  }

  /** Carries out a value of the log, which came by this session, and gives back the answer. */
  handle(value: string, session: number, entry: number): string {
    const answer = this.answer(value, session, entry);
    this.finish();
    return answer;
  }

  /** Gives back the answer, as soon as that is certain. Whatever is left to be done has its time until `finish`, or until the next value. */
  answer(value: string, session: number, entry: number): string {
    this.finish();
    const before = this.#epochs;
    return this.#invalidateOnError(() => {
      const answer = this.#handle(value, session);
      const write = this.#write;
      this.#write = undefined;
      this.#rest = () => {
        if (write !== undefined) this.#note(entry, before, true);
        write?.();
        this.#note(entry + 1, this.#epochs);
      };
      return answer;
    });
  }

  finish(): void {
    const rest = this.#rest;
    this.#rest = undefined;
    if (rest !== undefined) this.#invalidateOnError(rest);
  }

  /** After an error nobody knows how the files are. */
  #invalidateOnError<T>(act: () => T): T {
    try {
      return act();
    } catch (error) {
      this.#position.forget();
      throw error;
    }
  }

  /** Until there is a whole database, another copy would have nothing to go on with. */
  #note(entry: number, epochs: Epochs, is_changing = false): void {
    const parts_bytes = epochs.unfinished === 0 ? 0 : sizeOf(this.#path('parts'));
    if (epochs.has_files) this.#position.note({ entry, epochs, parts_bytes }, is_changing);
  }

  #handle(value: string, session: number): string {
    const before = this.#epochs;
    const { epochs, answer, action } = applyEntry(before, value, session);
    this.#epochs = epochs;
    try {
      if (action !== undefined) this.#execute(action, !before.has_files);
      return answer;
    } catch (error) {
      if (!(error instanceof ChangesetError)) throw error;
      this.#epochs = before;
      return this.#refuse(error);
    } finally {
      this.#checkRefused(value, session);
    }
  }

  /**
   * Throws at the first time: somebody may have spoilt this copy, and it begins anew from what the log has. A change that doesn't fit then
   * either fits no copy. So it counts nowhere, and its holder hears that its epoch is over.
   */
  #refuse(error: ChangesetError): string {
    const { epoch, no } = this.#epochs;
    const change = `${epoch} ${no + 1}`;
    if (!this.#unfit.has(change)) {
      writeFileSync(this.#path('unfit'), `${change}\n`, { flag: 'a', mode: 0o600 });
      throw error;
    }
    return respondToEpochCheck(this.#epochs, formatEpochCheck(0));
  }

  /** A holder goes on only when its last change counts. If that was refused here, it is this copy that is wrong, and nobody may go on with it. */
  #checkRefused(value: string, session: number): void {
    const { epoch, no, session: holder, has_files } = this.#epochs;
    if (session !== holder || !this.#unfit.has(`${epoch} ${no + 1}`)) return;
    const part = parseChunk(value);
    // The first change may be refused at any part, when others are on their way behind it; a later one at its last part only.
    const in_flight = has_files ? 1 : MAX_CHUNKS_IN_FLIGHT;
    if (part?.epoch === epoch && part.no > no + in_flight)
      throw new ChangesetError(
        'This copy of the database differs from the others, and so does the state that it began with. ' +
          'Replace this node: paxosd replace.',
      );
  }

  read(value: string): string {
    return respondToEpochCheck(this.#epochs, value);
  }

  #execute(action: Action, is_first: boolean): void {
    if (action.type === 'begin') {
      this.#parts.drop();
      if (is_first) this.#dropArriving();
      this.#publishEpoch();
    } else if (is_first) this.#arrive(action);
    else if (action.type === 'keep') this.#parts.keep(action);
    else this.#write = this.#apply(action);
  }

  /** A part of the first change, which has the whole databases. */
  #arrive({ type, file, content }: Exclude<Action, { type: 'begin' }>): void {
    const database = (this.#arriving[file] ??= new InitialDatabaseWriter(this.#database(file)));
    database.take(Buffer.from(content, 'base64url'));
    if (type === 'keep') return;
    for (const one of this.#arriving) one?.end();
    this.#arriving = [];
    // From now on any member can go on with the program.
    this.#publishEpoch();
  }

  #dropArriving(): void {
    this.#arriving = [];
    for (const file of this.#databases) if (file !== undefined) ftruncateSync(file);
  }

  /** All databases get the whole change, or none of them anything. Gives back what writes it. */
  #apply(last: FileChunk): () => void {
    const checked = this.#parts.check(last);
    return () => {
      for (const [number, change] of checked) {
        const spare = this.#spare(number);
        spare.poll();
        writeChangeset(this.#database(number), change, spare);
      }
      this.#parts.drop();
    };
  }

  #spare(number: number): SpareCopy {
    return (this.#spares[number] ??= new SpareCopy(
      replicaPath(this.#folder, number),
      this.#database(number),
    ));
  }

  /** The node waits for the epoch that names it. A new file in the place of the old one tells that something has changed. */
  #publishEpoch(): void {
    if (this.#epochs.has_files)
      for (let number = 0; number < this.#epochs.files; number++) this.#spare(number).poll();
    const path = this.#path('epoch');
    writeFileSync(`${path}.new`, saveEpochs(this.#epochs), { mode: 0o600 });
    renameSync(`${path}.new`, path);
  }

  save(path: string): Promise<void> {
    this.finish();
    const epochs = this.#epochs;
    const arrived = Array.from(this.#arriving, (one) => one?.arrived ?? null);
    const saved = { epochs, arrived: arrived.length > 0 ? arrived : undefined };
    return saveSnapshot(path, saved, this.#files(epochs.files));
  }

  async load(path: string): Promise<void> {
    this.#rest = undefined;
    this.#position.forget();
    rmSync(this.#path('epoch'), { force: true });
    this.#forget();
    const { epochs, arrived = [] } = await loadSnapshot(path, (count) => this.#files(count));
    this.#arriving = arrived.map((one, number) =>
      one === null ? undefined : new InitialDatabaseWriter(this.#database(number), one),
    );
    // Earlier releases have kept the parts of the first change, too.
    if (!epochs.has_files)
      for (const content of linesOf(this.#path('parts'))) this.#arrive({ type: 'keep', file: 0, content });
    // Not before it has all: a copy without an epoch holds none.
    this.#epochs = epochs;
    this.#publishEpoch();
  }

  #files(count: number): ReplicaFiles {
    const databases = Array.from({ length: count }, (_, i) => replicaPath(this.#folder, i));
    return { parts: this.#path('parts'), databases };
  }

  /** Closes the databases: others take their places. */
  #forget(): void {
    this.#parts.forget();
    for (const spare of this.#spares.splice(0)) spare.close();
    for (const file of this.#databases.splice(0)) if (file !== undefined) closeSync(file);
  }

  #database(number: number): number {
    return (this.#databases[number] ??= openSync(
      replicaPath(this.#folder, number),
      constants.O_RDWR | constants.O_CREAT,
      0o600,
    ));
  }

  #path(name: keyof typeof REPLICA_FILES): string {
    return join(this.#folder, REPLICA_FILES[name]);
  }
}

/** What a node knows of its own copy. */
export interface ReplicaState {
  readonly epochs: Epochs;
  /** Another one when the copy has begun anew, or has got to another epoch. */
  readonly version: string;
}

/** What the copy in this folder has told last; undefined while it tells nothing. */
export function readReplicaState(folder: string): ReplicaState | undefined {
  const path = join(folder, REPLICA_FILES.epoch);
  try {
    const { ino, mtimeNs } = statSync(path, { bigint: true });
    return { epochs: loadEpochs(readFileSync(path, 'utf8')), version: `${ino} ${mtimeNs}` };
  } catch {
    return undefined;
  }
}

/** Tells when the copy in this folder has told something. Undefined if the system refuses that: it has few watches, and other programs may have them all. */
export function watchReplicaState(folder: string, onChange: () => void): FSWatcher | undefined {
  const told = dirname(join(folder, REPLICA_FILES.epoch));
  try {
    mkdirSync(told, { recursive: true });
    return watch(told, onChange).on('error', () => undefined);
  } catch {
    return undefined;
  }
}

/**
 * Puts the copy's databases to these paths, in their order; one that nobody has made yet leaves its path empty. False if the copy isn't at the
 * beginning of that epoch, or hasn't stood still: nobody writes to it then, but when the copy itself begins anew.
 */
export async function checkOutReplica(
  folder: string,
  epoch: number,
  paths: readonly string[],
  log: Log,
): Promise<boolean> {
  const before = readReplicaState(folder);
  if (before?.epochs.epoch !== epoch) return false;
  const isStill = (): boolean => readReplicaState(folder)?.version === before.version;
  try {
    for (const [number, path] of paths.entries()) {
      const copy = replicaPath(folder, number);
      if (takeSpare(copy, path)) continue;
      if (sizeOf(sparePath(copy)) > 0) {
        const text = `copying the database to ${dirname(path)}, which is not on the same mount as the data directory. On one mount, failover needs only a rename`;
        log('info', 'keep-copies', text);
      }
      if (sizeOf(copy) > 0) await copyFile(copy, path, constants.COPYFILE_FICLONE);
      else rmSync(path, { force: true });
    }
  } catch (error) {
    if (isStill()) throw error;
  }
  return isStill();
}
