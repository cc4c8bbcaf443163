import type { Build } from './builds.js';
import type { Machine } from './machine.js';

/** Data that a user wrote outside paxosd. It must survive in a file whose name begins with `path`. */
export interface UserFile {
  readonly path: string;
  /** Unique text in the file. */
  readonly marker: string;
}

export interface Backup {
  readonly directory: string;
  /** The writes that were acknowledged before the backup began. */
  readonly acknowledged: ReadonlySet<string>;
  /** The number of writes that had been sent when the backup ended. */
  readonly sent: number;
  /** The release that took the backup, unless it is a continuous one. */
  readonly build?: Build;
}

/** An operator's mistake that has not been corrected. The affected nodes may exit or return 503. */
export interface Mistake {
  readonly machines: readonly Machine[];
  readonly made_at_ms: number;
  readonly correct: () => Promise<void>;
}

/** The expected state of the cluster, derived only from the steps so far and the responses to clients. */
export class Model {
  /** The voters. Between steps, each runs a node unless a mistake affects it. */
  members: Machine[] = [];
  acknowledged = new Set<string>();
  /** Writes that a restore has undone. */
  readonly rolled_back = new Set<string>();
  readonly user_files: UserFile[] = [];
  /** Whether the program stores a file with each write. */
  has_uploads = false;
  backup: Backup | undefined;
  mistake: Mistake | undefined;
  /** Set while two members have a tiebreaker or a witness. The witness is not among `members`. */
  pair: { readonly witness?: Machine } | undefined;
  readonly #sent: string[] = [];

  get sent(): number {
    return this.#sent.length;
  }

  get quorum(): number {
    return this.pair === undefined ? Math.floor(this.members.length / 2) + 1 : 1;
  }

  /** The members that no mistake affects. */
  get healthy(): Machine[] {
    return this.members.filter((machine) => this.mistake?.machines.includes(machine) !== true);
  }

  /** How many members can certainly fail. If negative, the service may be down. */
  get tolerance(): number {
    return this.healthy.length - this.quorum;
  }

  nextWriteId(): string {
    const id = `write-${this.#sent.length}`;
    this.#sent.push(id);
    return id;
  }

  /** Registers data that the caller is about to write to `path`, and returns its marker. */
  addUserFile(path: string): string {
    const marker = `user-data-${this.user_files.length}-end`;
    this.user_files.push({ path, marker });
    return marker;
  }

  recordMistake(machines: readonly Machine[], correct: () => Promise<void>): void {
    this.mistake = { machines, made_at_ms: performance.now(), correct };
  }

  rollBackTo(backup: Backup): void {
    for (const id of this.#sent.slice(backup.sent)) this.rolled_back.add(id);
    this.acknowledged = new Set(backup.acknowledged);
  }
}
