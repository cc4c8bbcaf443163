import { closeSync, openSync, readFileSync, rmSync, statSync, writeSync } from 'node:fs';
import { loadEpochs, type Epochs } from '../common/log-entries.js';
import { processInfo } from '../../process/processes.js';

/** The log position of a replica's files. */
export interface Position {
  /** The first entry that is not applied. */
  readonly entry: number;
  readonly epochs: Epochs;
  /** The size of the spooled chunks of an incomplete changeset. */
  readonly parts_bytes: number;
  /** The checksum of each database in hexadecimal; absent if a write was about to start, and in 0.3.0. */
  readonly checksums?: readonly string[] | undefined;
}

/** The first line of the position file. The remainder of an older, longer line may follow it. */
interface Note extends Position {
  readonly boot: string;
  /** The `processIdentity` of the node that ran the replica. */
  readonly node: string;
  /** Indexed by database. */
  readonly files: readonly Stamp[];
}

/** Identifies a file and its version. */
interface Stamp {
  readonly id: string;
  /** Changes with the content; absent if a write was about to start. */
  readonly state?: string;
}

/** Changes at every boot. */
const BOOT_ID = '/proc/sys/kernel/random/boot_id';

/**
 * Records the position of a replica, so that a restarted node can reuse its files instead of loading a
 * snapshot as large as the database.
 *
 * Nothing is flushed. Writes survive a process crash but not a machine crash, so a record is valid only until
 * the next boot. It is also invalid if the files have changed since, or if the replica process exited while
 * its node kept running, which indicates a fault in the replica.
 */
export class PositionFile {
  readonly #path: string;
  readonly #pathOf: (number: number) => string;
  readonly #node: string;
  readonly #boot: string;
  #file: number | undefined;
  /** The stamps at the time of the last record. */
  #stamps: readonly Required<Stamp>[] = [];

  /** `pathOf` maps a database index to its path. `node` is the `processIdentity` of the parent node. */
  constructor(path: string, pathOf: (number: number) => string, node: string) {
    this.#path = path;
    this.#pathOf = pathOf;
    this.#node = node;
    this.#boot = textOf(BOOT_ID);
  }

  /** Returns undefined unless the files are known to be intact. */
  read(): Position | undefined {
    const note = readNote(this.#path);
    if (note === undefined || this.#boot === '' || note.boot !== this.#boot || note.node === this.#node)
      return undefined;
    const isSame = ({ id, state }: Stamp, number: number): boolean => {
      const now = stampOf(this.#pathOf(number));
      return now.id === id && (state === undefined || now.state === state);
    };
    return note.files.length === note.epochs.files && note.files.every(isSame) ? note : undefined;
  }

  /** With `is_changing`, the entry is about to be written, so the files may contain any part of it. */
  note({ entry, epochs, parts_bytes, checksums }: Position, is_changing = false): void {
    const is_known = is_changing && this.#stamps.length === epochs.files;
    if (!is_known) this.#stamps = Array.from({ length: epochs.files }, (_, i) => stampOf(this.#pathOf(i)));
    const files = is_changing ? this.#stamps.map(({ id }) => ({ id })) : this.#stamps;
    const note: Note = { boot: this.#boot, node: this.#node, entry, parts_bytes, files, epochs, checksums };
    this.#file ??= openSync(this.#path, 'w', 0o600);
    writeSync(this.#file, `${JSON.stringify(note)}\n`, 0);
  }

  /** Deletes the record, so that no later replica process reuses the files. */
  forget(): void {
    if (this.#file !== undefined) closeSync(this.#file);
    this.#file = undefined;
    this.#stamps = [];
    rmSync(this.#path, { force: true });
  }
}

/** Identifies a process by PID and start time, because a container reuses the same PID at each start. */
export function processIdentity(pid: number): string {
  return `${pid} ${processInfo(pid)?.started ?? ''}`.trimEnd();
}

function readNote(path: string): Note | undefined {
  try {
    const [line = ''] = textOf(path).split('\n');
    const note = JSON.parse(line) as Note;
    return { ...note, epochs: loadEpochs(JSON.stringify(note.epochs)) };
  } catch {
    return undefined;
  }
}

/** Returns an empty string if the file is unreadable. */
function textOf(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return '';
  }
}

function stampOf(path: string): Required<Stamp> {
  const found = statSync(path, { bigint: true, throwIfNoEntry: false });
  if (found === undefined) return { id: '', state: '' };
  const { dev, ino, birthtimeNs, size, mtimeNs } = found;
  return { id: [dev, ino, birthtimeNs].join(' '), state: [size, mtimeNs].join(' ') };
}
