import { closeSync, openSync, readFileSync, rmSync, statSync, writeSync } from 'node:fs';
import { loadEpochs, type Epochs } from '../common/log-entries.js';
import { statOf } from '../common/processes.js';

/** How far the files of a copy have got. */
export interface Position {
  /** The first entry that they don't have. */
  readonly entry: number;
  readonly epochs: Epochs;
  /** Size of the parts that are kept of a change that isn't whole yet. */
  readonly parts_bytes: number;
}

/** What stands in the file, in a line. A shorter line may have the end of an older one behind it. */
interface Note extends Position {
  readonly boot: string;
  /** The node for which the copy was run, by `lifeOf`. */
  readonly node: string;
  /** By number of the database. */
  readonly files: readonly Stamp[];
}

/** By which a file is known again. */
interface Stamp {
  readonly id: string;
  /** Changes with its content; absent: the content was about to change. */
  readonly state?: string;
}

/** Another one each time that the system starts. */
const BOOT_ID = '/proc/sys/kernel/random/boot_id';

/**
 * Notes beside a copy how far it has got. So when a node starts again, its copy goes on with the files that are there, and needn't load a saved
 * state, which is as large as the database.
 *
 * Nothing of that is flushed. What a process has written stays when it is killed, but not when the machine dies: so a note counts until the
 * system starts anew. It says of which files it speaks, and how they were; if somebody has changed them since, it doesn't count. Nor does it for
 * a copy that has ended while its node went on: there was something wrong with that one.
 */
export class PositionFile {
  readonly #path: string;
  readonly #pathOf: (number: number) => string;
  readonly #node: string;
  readonly #boot: string;
  #file: number | undefined;
  /** As they were when something was noted last. */
  #stamps: readonly Required<Stamp>[] = [];

  /** `pathOf`: of the database of this number. `node`: the process for which the copy is run, by `lifeOf`. */
  constructor(path: string, pathOf: (number: number) => string, node: string) {
    this.#path = path;
    this.#pathOf = pathOf;
    this.#node = node;
    this.#boot = textOf(BOOT_ID);
  }

  /** Undefined if nobody can say that the files are whole. */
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

  /** `is_changing`: the files are about to get the entry, and may have any part of it from now on. */
  note({ entry, epochs, parts_bytes }: Position, is_changing = false): void {
    const is_known = is_changing && this.#stamps.length === epochs.files;
    if (!is_known) this.#stamps = Array.from({ length: epochs.files }, (_, i) => stampOf(this.#pathOf(i)));
    const files = is_changing ? this.#stamps.map(({ id }) => ({ id })) : this.#stamps;
    const note: Note = { boot: this.#boot, node: this.#node, entry, parts_bytes, files, epochs };
    this.#file ??= openSync(this.#path, 'w', 0o600);
    writeSync(this.#file, `${JSON.stringify(note)}\n`, 0);
  }

  /** The files are of no use for another copy. */
  forget(): void {
    if (this.#file !== undefined) closeSync(this.#file);
    this.#file = undefined;
    this.#stamps = [];
    rmSync(this.#path, { force: true });
  }
}

/** Where the moment of its start stands in what the system says of a process, behind the program's name. */
const STARTED = 19;

/** A process, by its number and the moment of its start: in a container each node has the same number as the one before. */
export function processIdentity(pid: number): string {
  return `${pid} ${statOf(pid)[STARTED] ?? ''}`.trimEnd();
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

/** Empty if it can't be read. */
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
