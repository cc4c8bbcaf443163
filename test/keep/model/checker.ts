import { Violation } from '../../support/violation.js';

/** The only rule that clients can observe: no commit that a client has seen is lost. */
const SEEN = 'seen';

/** A commit's unique number. A database is a list of commits. */
export type Commit = number;

/** An output of the program, with the database state that it reveals. */
export interface Message {
  /** The program's database. Only the first `length` commits existed at the time of the output. */
  readonly file: { readonly commits: readonly Commit[] };
  readonly length: number;
  /** Whether this closes the connection, which implies that all earlier requests were committed. */
  readonly is_end: boolean;
  /** When the program last received input before it wrote this, and the most commits that any client had seen then. */
  readonly requested_at: number;
  readonly seen_before: number;
  /** The epoch and the machine of the program that wrote it. */
  readonly epoch: number;
  readonly machine: number;
}

interface EpochStart {
  readonly session: number;
  /** All commits accepted before the epoch. */
  readonly commits: readonly Commit[];
}

/**
 * Checks the log and the clients' observations. It parses entries itself and uses nothing from `src/keep`, so
 * that its expectations follow from the rules alone.
 */
export class Checker {
  /** With `only_clients`, only violations that clients can observe end the run. */
  constructor(private readonly only_clients = false) {}

  /** The first false run-time assertion. The run continues, so that the rules alone must detect each mutant. */
  false_assertion: Violation | undefined;

  /** Indexed by epoch. Epoch 0 has no primary. */
  readonly #epochs: EpochStart[] = [{ session: 0, commits: [] }];
  /** The database that results from the accepted changesets. */
  #commits: readonly Commit[] = [];
  #no = 0;
  #unfinished = '';
  /** For each epoch, the send time of the latest request that the log confirmed. */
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
    return this.#epochs.length - 1;
  }

  /** R1 and R2: checks `response` against the log's own record of whether the entry is accepted. */
  logged(text: string, session: number, response: string): void {
    const entry = JSON.parse(text) as Record<string, number | string>;
    const { epoch } = this;
    const is_expected = 'node' in entry ? this.#hold(entry) : this.#change(entry, session);
    const rule = 'node' in entry ? 'R1' : 'R2';
    const is_accepted = response.startsWith('{"counts":');
    this.expect(
      is_accepted === is_expected,
      rule,
      () => `${text} in epoch ${epoch} got the response ${response}`,
    );
    const has_all = this.#commits.length >= this.seen && agree(this.#commits, this.#seen);
    this.expect(
      has_all,
      'answered',
      () => `the log has lost commits that clients have seen: ${this.#describeSeen()}`,
    );
  }

  /** Ends the run if the condition is false. */
  expect(holds: boolean, rule: string, text: () => string): void {
    if (!holds && (rule === SEEN || !this.only_clients)) throw new Violation(rule, text());
  }

  #describeSeen(): string {
    return `they have seen [${this.#seen.join()}], and the log has [${this.#commits.join()}]`;
  }

  #hold({ hold, node, session }: Record<string, number | string>): boolean {
    const is_repeated = hold === this.epoch && this.#epochs.at(-1)?.session === session;
    if (hold !== this.epoch + 1 || node === undefined) return is_repeated;
    this.#epochs.push({ session: Number(session), commits: this.#commits });
    this.#no = 0;
    this.#unfinished = '';
    return true;
  }

  #change({ hold, no, pages, part }: Record<string, number | string>, session: number): boolean {
    if (hold !== this.epoch || session !== this.#epochs.at(-1)?.session) return false;
    if (no !== this.#no + 1) return no === this.#no;
    this.#no++;
    this.#unfinished += String(pages ?? part);
    if (pages === undefined) return true;
    this.#commits = applyChange(this.#commits, this.#unfinished);
    this.#unfinished = '';
    return true;
  }

  /**
   * R3 and R5: a program starts with exactly the commits accepted before its epoch. If there are none, it may
   * start with the user's initial database, which must be in the log by then.
   */
  started(epoch: number, commits: readonly Commit[]): void {
    const at_start = this.#epochs[epoch]?.commits ?? [NaN];
    const before = at_start.length === 0 ? this.#commits : at_start;
    const is_same = before.length === commits.length && agree(before, commits);
    this.expect(
      is_same,
      'R3',
      () => `epoch ${epoch} begins with [${commits.join()}] after [${before.join()}]`,
    );
  }

  /** Records that the log confirmed the epoch in response to a request sent at `sent_at`. */
  confirmed(epoch: number, sent_at: number): void {
    this.#confirmed[epoch] = Math.max(sent_at, this.#confirmed[epoch] ?? 0);
  }

  /** Checks an output that is released to a client. The node attributes it to `epoch` and `machine`. */
  released(message: Message, epoch: number, machine: number): void {
    const { file, length, is_end, requested_at, seen_before } = message;
    const is_own = message.epoch === epoch && message.machine === machine;
    this.expect(is_own, 'R7', () => `output of epoch ${message.epoch} is attributed to epoch ${epoch}`);
    const is_confirmed = is_end || (this.#confirmed[epoch] ?? -1) >= requested_at;
    this.expect(
      is_confirmed,
      'R4',
      () => `the response to input at ${requested_at} was released without a later confirmation of the epoch`,
    );
    const list = file.commits.slice(0, length);
    const is_logged = length <= this.#commits.length && agree(list, this.#commits);
    this.expect(
      is_logged,
      'R4',
      () => `[${list.join()}] was released, but the log has [${this.#commits.join()}]`,
    );
    const has_all = (is_end || length >= seen_before) && agree(list, this.#seen);
    this.expect(has_all, SEEN, () => `a client sees [${list.join()}] after [${this.#seen.join()}]`);
    if (length > this.seen) this.#seen = list;
  }
}

/** Whether one list is a prefix of the other. */
function agree(one: readonly Commit[], other: readonly Commit[]): boolean {
  const length = Math.min(one.length, other.length);
  for (let i = 0; i < length; i++) if (one[i] !== other[i]) return false;
  return true;
}

/**
 * Encodes a changeset as its offset and the commits from there on. Like a changeset of pages, it corrupts any
 * database other than its base.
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
