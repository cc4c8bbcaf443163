import { crc32 } from 'node:zlib';
import { EMPTY_DATABASE } from '../../../../src/app/stream/committer.js';
import { entry as entryOf, type Entry } from '../../../../src/core/types/ids.js';
import { Program, type Rules } from '../checkers/program.js';
import type { TokenPlan } from '../world/plan.js';
import type { World } from '../world/world.js';

interface Contents {
  /** See `Program.state`. */
  readonly state: string;
  readonly token: string;
  /** A table that no read shows; see `StateChecker`. */
  readonly hidden?: string | undefined;
  /** The latest entries that it has executed since its last `load`. Only the checks read this. */
  readonly executed: readonly Entry[];
  /** Whether its pages have been damaged. Only the checks read this. */
  readonly is_corrupt?: boolean;
  /** The version that has migrated it, if any. */
  readonly migrated_by?: Rules | undefined;
}

const EMPTY: Contents = { state: new Program().state, token: EMPTY_DATABASE, executed: [] };

/** A state that no log produces. */
const GARBAGE = '1 1';

/** More than the node retains checkpoints for. */
const REMEMBERED_COMMITS = 6;
const REMEMBERED_ENTRIES = 16;

/**
 * The database of an application whose commits the node chooses (spec.md, "Checkpoints"), together with the
 * part of the SDK that stores the tokens. It belongs to the machine, and a new process sees only its commits.
 */
export class TokenDatabase {
  /** The latest commits, oldest first. */
  #commits: readonly Contents[] = [EMPTY];
  /** The contents as the open transaction sees them. */
  #contents = EMPTY;
  /** It never repeats a response, so it requests no earlier entry and is never ahead of the stream. */
  readonly first = entryOf(0);
  readonly end = entryOf(0);

  constructor(
    private readonly world: World,
    private readonly plan: TokenPlan,
    private readonly node: number,
  ) {}

  get token(): string {
    return this.#contents.token;
  }

  get state(): string {
    return this.#contents.state;
  }

  get hidden(): string {
    return this.#contents.hidden ?? '';
  }

  get executed(): readonly Entry[] {
    return this.#contents.executed;
  }

  get is_corrupt(): boolean {
    return this.#contents.is_corrupt === true;
  }

  #suffers(fault: string, probability = 0): boolean {
    const { calm, random, counters } = this.world;
    // In a cluster without a snapshot, only an operator can replace a database.
    const is_hit = !calm && counters.get('snapshots made') > 0 && random.chance(probability);
    if (is_hit) counters.add(`fault: ${fault}`);
    return is_hit;
  }

  /** Call when a process of the application starts. */
  open(rules: Rules): void {
    const { random } = this.world;
    if (this.#suffers('database lost commits', this.plan.lost_commits)) {
      this.#commits = this.#commits.slice(0, random.integer(1, this.#commits.length));
    }
    if (this.#suffers('database of another cluster', this.plan.replacements)) {
      const token = random
        .below(2 ** 32)
        .toString(16)
        .padStart(32, '0');
      this.#commits = [{ state: GARBAGE, token, executed: [] }];
    }
    const found = this.#commits.at(-1) ?? EMPTY;
    const migrated_by = rules.migrates === true ? rules : undefined;
    this.#contents = found;
    if (found.migrated_by === migrated_by) return;
    const is_misread = found.migrated_by !== undefined && found.state !== EMPTY.state;
    this.#contents = { ...found, migrated_by, ...(is_misread && { state: GARBAGE }) };
    this.commit(found.token);
  }

  execute(entry: Entry, value: string, rules: Rules): string {
    const program = new Program(rules);
    program.state = this.state;
    const response = program.apply(value);
    const executed = [...this.executed, entry].slice(-REMEMBERED_ENTRIES);
    this.#contents = { ...this.#contents, state: program.state, token: `open ${entry}`, executed };
    const { random_one_of } = this.world.plan.audits ?? {};
    if (
      random_one_of !== undefined &&
      rules.is_deterministic !== true &&
      crc32(value) % random_one_of === 0
    ) {
      this.#contents = { ...this.#contents, hidden: String(this.world.random.below(2 ** 32)) };
    }
    this.world.states.onExecute(this.node);
    const reading = this.world.states.readingAt(this.node, entry);
    if (reading !== undefined) this.#contents = { ...this.#contents, hidden: reading };
    if (this.#suffers('application committed by itself', this.plan.own_commits)) this.commit(this.token);
    return response;
  }

  commit(token: string): void {
    this.#contents = { ...this.#contents, token };
    this.#commits = [...this.#commits, this.#contents].slice(-REMEMBERED_COMMITS);
  }

  /** Damages the state in the transaction and in all commits, but not the tokens. */
  corrupt(): void {
    const damaged = (contents: Contents): Contents => ({ ...contents, state: GARBAGE, is_corrupt: true });
    this.#contents = damaged(this.#contents);
    this.#commits = this.#commits.map(damaged);
  }

  /** Changes the hidden table, as another process would. */
  edit(hidden: string): void {
    this.#contents = { ...this.#contents, hidden };
    this.#commits = this.#commits.map((contents) => ({ ...contents, hidden }));
  }

  /** Returns a snapshot. Like a second connection, it sees only what is committed. */
  save(): string {
    const { state, token, hidden } = this.#commits.at(-1) ?? EMPTY;
    return JSON.stringify({ state, token, hidden });
  }

  /** A `load` that is not atomic may copy the token first. */
  beginLoad(snapshot: string): void {
    const contents = JSON.parse(snapshot) as Contents;
    // The caller is a promise callback, which would take a violation for a failed load.
    this.world.enter(() => this.world.states.onLoad(this.node, contents.hidden ?? ''));
    this.#replace({ ...contents, state: GARBAGE });
  }

  load(snapshot: string): void {
    this.#replace(JSON.parse(snapshot) as Contents);
  }

  #replace({ state, token, hidden }: Pick<Contents, 'state' | 'token' | 'hidden'>): void {
    this.#contents = { state, token, hidden, executed: [], migrated_by: this.#contents.migrated_by };
    this.commit(token);
  }
}
