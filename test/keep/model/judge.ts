/** An invariant of docs/explanation/sqlite-replication.md that doesn't hold. The run ends with it. */
export class Violation extends Error {
  constructor(
    /** As docs/explanation/sqlite-replication.md numbers it. */
    readonly rule: string,
    text: string,
  ) {
    super(`${rule}: ${text}`);
    this.name = 'Violation';
  }
}

/** What clients notice by themselves: that something is gone which one of them had seen, or been told. */
const SEEN = 'seen';

/** A commit, by the number that it alone has. A database is the list of its commits. */
export type Commit = number;

/** What a program has said: the database as it showed it, and when. */
export interface Message {
  /** The database that the program had, of which only the first `length` commits were there then. */
  readonly file: { readonly commits: readonly Commit[] };
  readonly length: number;
  /** It is the end of a connection, by which clients know that all before it was committed. */
  readonly is_end: boolean;
  /** How long the list was that any client had seen when the program wrote this. */
  readonly seen_before: number;
  /** Who said it: the epoch for which that program was started, and its machine. */
  readonly epoch: number;
  readonly machine: number;
  /** When the node read it; and since then it waits. */
  read_at: number;
}

interface Begun {
  readonly session: number;
  /** All that counted before. */
  readonly commits: readonly Commit[];
}

/**
 * Watches the log and the clients from outside. It reads entries by itself, and uses nothing of `src/keep`: what it takes for true
 * follows from the rules alone.
 */
export class Judge {
  /** `only_clients`: nothing counts but what clients notice by themselves. */
  constructor(private readonly only_clients = false) {}

  /** By its epoch. Nobody holds in the first one. */
  readonly #begun: Begun[] = [{ session: 0, commits: [] }];
  /** The database, as the changes that count have made it. */
  #commits: readonly Commit[] = [];
  #no = 0;
  #unfinished = '';
  /** When the latest request of each epoch was made to which the log has answered that it counts. */
  readonly #confirmed: number[] = [];
  /** The longest list that any client was shown. */
  #seen: readonly Commit[] = [];

  get seen(): number {
    return this.#seen.length;
  }

  get commits(): readonly Commit[] {
    return this.#commits;
  }

  get epoch(): number {
    return this.#begun.length - 1;
  }

  /** R1 and R2: whether an entry counts, told from the log alone. `answer` is what its sender gets. */
  logged(text: string, session: number, answer: string): void {
    const entry = JSON.parse(text) as Record<string, number | string>;
    const { epoch } = this;
    const isCounted = 'node' in entry ? this.#hold(entry) : this.#change(entry, session);
    const rule = 'node' in entry ? 'R1' : 'R2';
    const says = answer.startsWith('{"counts":');
    this.expect(says === isCounted, rule, () => `${text} in epoch ${epoch} was answered ${answer}`);
    const hasAll = this.#commits.length >= this.seen && agree(this.#commits, this.#seen);
    this.expect(hasAll, 'answered', () => `the log has lost some of what clients have seen: ${this.#told()}`);
  }

  /** Ends the run if something doesn't hold. */
  expect(holds: boolean, rule: string, text: () => string): void {
    if (!holds && (rule === SEEN || !this.only_clients)) throw new Violation(rule, text());
  }

  #told(): string {
    return `they have seen [${this.#seen.join()}], and the log has [${this.#commits.join()}]`;
  }

  #hold({ hold, node, session }: Record<string, number | string>): boolean {
    const isRepeated = hold === this.epoch && this.#begun.at(-1)?.session === session;
    if (hold !== this.epoch + 1 || node === undefined) return isRepeated;
    this.#begun.push({ session: Number(session), commits: this.#commits });
    this.#no = 0;
    this.#unfinished = '';
    return true;
  }

  #change({ hold, no, pages, part }: Record<string, number | string>, session: number): boolean {
    if (hold !== this.epoch || session !== this.#begun.at(-1)?.session) return false;
    if (no !== this.#no + 1) return no === this.#no;
    this.#no++;
    this.#unfinished += String(pages ?? part);
    if (pages === undefined) return true;
    this.#commits = applyChange(this.#commits, this.#unfinished);
    this.#unfinished = '';
    return true;
  }

  /**
   * R3 and R5: a program begins with all that counted before its epoch, and nothing else. Where there was nothing yet it may begin with
   * what its user has, and that is in the log by then.
   */
  started(epoch: number, commits: readonly Commit[]): void {
    const begun = this.#begun[epoch]?.commits ?? [NaN];
    const before = begun.length === 0 ? this.#commits : begun;
    const isSame = before.length === commits.length && agree(before, commits);
    this.expect(
      isSame,
      'R3',
      () => `epoch ${epoch} begins with [${commits.join()}] after [${before.join()}]`,
    );
  }

  /** A node is told that an epoch lasts, as it had asked at that time. */
  confirmed(epoch: number, asked_at: number): void {
    this.#confirmed[epoch] = Math.max(asked_at, this.#confirmed[epoch] ?? 0);
  }

  /** A client gets to see what a program has said. `epoch` and `machine`: for whom the node takes it. */
  shown(message: Message, epoch: number, machine: number): void {
    const { file, length, is_end, read_at, seen_before } = message;
    const isOwn = message.epoch === epoch && message.machine === machine;
    this.expect(isOwn, 'R7', () => `a program of epoch ${message.epoch} is taken for that of ${epoch}`);
    const isConfirmed = is_end || (this.#confirmed[epoch] ?? -1) >= read_at;
    this.expect(
      isConfirmed,
      'R4',
      () => `what was read at ${read_at} has left, and the log was not asked since`,
    );
    const list = file.commits.slice(0, length);
    const isLogged = length <= this.#commits.length && agree(list, this.#commits);
    this.expect(isLogged, 'R4', () => `[${list.join()}] has left, and the log has [${this.#commits.join()}]`);
    const hasAll = (is_end || length >= seen_before) && agree(list, this.#seen);
    this.expect(hasAll, SEEN, () => `a client sees [${list.join()}] after [${this.#seen.join()}]`);
    if (length > this.seen) this.#seen = list;
  }
}

/** Whether one list is the beginning of the other. */
function agree(one: readonly Commit[], other: readonly Commit[]): boolean {
  const length = Math.min(one.length, other.length);
  for (let i = 0; i < length; i++) if (one[i] !== other[i]) return false;
  return true;
}

/**
 * A change, as text: where it begins, and the commits from there on. Like one of pages it fits on one database only; on any other it
 * makes a mixture.
 */
export function writeChange(from: number, commits: readonly Commit[]): string {
  return [from, ...commits].join('-');
}

export function applyChange(commits: readonly Commit[], change: string): Commit[] {
  const [from = 0, ...added] = change.split('-').map(Number);
  const before = commits.slice(0, from);
  while (before.length < from) before.push(NaN);
  return before.concat(added);
}
