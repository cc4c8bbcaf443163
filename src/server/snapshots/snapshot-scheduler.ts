import { snapshotOf } from '../../core/safety/installation.js';
import type { AgentState } from '../../core/state/state.js';
import { FORMAT, type Configuration } from '../../core/types/configuration.js';
import type { Event } from '../../core/types/event.js';
import { saveTable } from '../../core/collections/sessions.js';
import type { Entry, Position } from '../../core/types/ids.js';
import { mutants } from '../../core/types/mutants.js';
import type { PendingAction } from '../../core/types/pending-action.js';
import { describeError } from '../../common/errors.js';
import type { Journal } from '../../journal/journal.js';
import type { Log } from '../../common/logging.js';
import type { Snapshots } from '../../snapshots/snapshots.js';
import { nextConfiguration } from '../members/plan.js';

/** Four segments, or some 270,000 small entries: what an application has to be given again at most takes seconds. */
export const SNAPSHOT_LOG_BYTES = 64 * 1024 * 1024;

/** Each time a factor is drawn up to this one, so that nodes seldom save at the same time. */
const MAX_JITTER = 1.5;

/** A leader whose application saves answers nobody meanwhile: it does so only if none of the others has in time. */
const LEADER_GROWTH = 2;

/** A node that finds no snapshot to copy asks again when the log has grown by so much more. */
const COPY_RETRY_GROWTH = 0.25;

/** After a failure the log has to grow by so much more. */
const FAILURE_RETRY_GROWTH = 2;

const HOLD_MS = 10 * 60_000;

export interface SavingApp {
  /** Whether it is there, has said that it can save its state, and could do so now. */
  readonly can_save: boolean;
  /**
   * Has it write its state after all entries below `entry` to a file. Has to be called while nothing behind them is
   * committed. Resolves to what it had wished by then and not heard of. Rejects with the reason if nothing comes of it.
   */
  save(entry: Entry, file: string): Promise<readonly PendingAction[]>;
}

export interface SnapshotSchedulerOptions {
  readonly state: AgentState;
  readonly journal: Pick<Journal, 'appended' | 'bytesSince' | 'compact'>;
  readonly snapshots: Snapshots;
  readonly app: SavingApp;
  /** How much the journal grows until a snapshot is due, at least. */
  readonly log_bytes: number;
  readonly dispatch: (event: Event) => void;
  /** Whether every other member, as it runs now, knows this format of data directories. */
  readonly allKnow: (format: number) => boolean;
  /** Copies a snapshot of `least` or a later entry from another node. Rejects if nobody has one. */
  readonly copy: (least: Entry) => Promise<void>;
  /** Resolves when the journal has everything up to there on the disk. */
  readonly durable: (position: Position) => Promise<void>;
  readonly now_ms: () => number;
  readonly random: () => number;
  /** A snapshot, and the log behind it, stay for so long after a node began with it: it needs that log next. */
  readonly hold_ms?: number;
  /** Draws so many bytes, as hexadecimal digits. */
  readonly drawHex: (bytes: number) => string;
  readonly log: Log;
}

/** Sees to it that there are snapshots, and that the log ends behind them (spec.md, "Snapshots"). */
export class SnapshotScheduler {
  readonly #options: SnapshotSchedulerOptions;
  #busy: Promise<unknown> | undefined;
  #stopped = false;
  /** The snapshot that is due next waits for so much more than the least growth. */
  #delay: number;
  /** Until when the snapshot of an entry stays. */
  readonly #held = new Map<Entry, number>();

  constructor(options: SnapshotSchedulerOptions) {
    this.#options = options;
    this.#delay = this.#drawDelay();
  }

  #drawDelay(): number {
    return 1 + this.#options.random() * (MAX_JITTER - 1);
  }

  /** Whether a snapshot is being made or copied. */
  get busy(): boolean {
    return this.#busy !== undefined;
  }

  /** To be called when the commit index has moved. */
  poll(): void {
    const { learner, catchup } = this.#options.state;
    if (this.#busy !== undefined || this.#stopped || catchup.installs) return;
    const { configuration } = learner;
    if (configuration === undefined) this.#configure();
    else if (this.#isDue()) this.#busy = this.#work(configuration).finally(() => (this.#busy = undefined));
  }

  /**
   * Has the application save its state now, whoever waits for it. Resolves to the entry of that state. `answers_from`: whoever gets it
   * has its answers to earlier entries already.
   */
  async saveNow(answers_from?: Entry): Promise<Entry> {
    await this.#busy;
    const { state, snapshots } = this.#options;
    const { configuration, committed } = state.learner;
    if (configuration === undefined) throw new Error('the log says nothing of snapshots yet');
    if (snapshots.newest?.entry === committed) return committed;
    const saving = this.#save(configuration, answers_from);
    this.#busy = saving.catch(() => undefined).finally(() => (this.#busy = undefined));
    return saving;
  }

  /** Another node, or the application here, begins with the snapshot of this entry: it and the log behind it stay for a while. */
  hold(entry: Entry): void {
    const { now_ms, hold_ms = HOLD_MS } = this.#options;
    this.#held.set(entry, now_ms() + hold_ms);
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    await this.#busy;
  }

  /** Nothing may be compacted before the cluster has said in its log that all members can do without. */
  #configure(): void {
    const { state, app, allKnow, dispatch, drawHex } = this.#options;
    if (state.proposer.reign === undefined || !app.can_save || !allKnow(FORMAT)) return;
    dispatch({ type: 'configure', configuration: nextConfiguration(state.learner, drawHex) });
  }

  #isDue(): boolean {
    const { state, snapshots } = this.#options;
    // The list of members is newer than the entries that this node has read so far.
    if (state.learner.is_membership_ahead) return false;
    const since = snapshots.newest?.entry ?? state.learner.first;
    return state.learner.committed > since && this.#growth >= this.#delay;
  }

  /** How much the journal has grown since the last snapshot, in terms of what makes the next one due. */
  get #growth(): number {
    const { state, journal, snapshots, log_bytes } = this.#options;
    const { newest } = snapshots;
    // At most as much is written for snapshots as for the log.
    const due_bytes = Math.max(log_bytes, newest?.app_bytes ?? 0);
    return journal.bytesSince(newest?.entry ?? state.learner.first) / due_bytes;
  }

  /** Whether clients don't wait for the application here; or have to, as nobody else saves. */
  get #mayDisturb(): boolean {
    const { state } = this.#options;
    const answers = state.proposer.reign !== undefined && state.learner.membership.members.length > 1;
    return !answers || this.#growth >= LEADER_GROWTH;
  }

  async #work(configuration: Configuration): Promise<void> {
    const { state, app, snapshots, copy, log } = this.#options;
    const saves = app.can_save && this.#mayDisturb;
    try {
      if (saves) await this.#save(configuration);
      else await copy(((snapshots.newest?.entry ?? state.learner.first) + 1) as Entry);
      this.#delay = this.#drawDelay();
      await this.compact();
    } catch (error) {
      this.#delay = this.#growth + (saves ? FAILURE_RETRY_GROWTH : COPY_RETRY_GROWTH);
      const text = `${saves ? 'made' : 'got'} no snapshot: ${describeError(error)}; tries again later`;
      if (!this.#stopped) log(saves ? 'warn' : 'debug', 'snapshot-failed', text);
    }
  }

  async #save(configuration: Configuration, answers_from?: Entry): Promise<Entry> {
    const { state, journal, snapshots, app, dispatch, durable, log, now_ms } = this.#options;
    await snapshots.makeFolder();
    const began_ms = now_ms();
    dispatch({ type: 'saving' });
    // From here on nothing may come between: the table, and where the application stands in the log, belong together.
    const { committed: entry } = state.learner;
    const { given } = state.clients.answers;
    const snapshot = snapshotOf(state, configuration, given.below(entry, answers_from));
    const known = journal.appended;
    const draft = snapshots.begin(entry);
    try {
      const open = await app.save(entry, draft.app_file);
      await durable(known);
      const table = mutants.table_of_later ? saveTable(state.learner.sessions) : undefined;
      const { app_bytes } = await snapshots.finish(draft, { ...snapshot, open, ...table });
      const ms = Math.round(now_ms() - began_ms);
      log('info', 'snapshot', 'has a new snapshot', { entry, bytes: app_bytes, ms });
      return entry;
    } catch (error) {
      await snapshots.discard(draft);
      throw error;
    }
  }

  /** Cuts the log before the oldest snapshot that is kept. Two are kept, and those with which a node has just begun. */
  async compact(): Promise<void> {
    const { state, journal, snapshots, dispatch, now_ms } = this.#options;
    for (const [entry, until_ms] of this.#held) if (until_ms < now_ms()) this.#held.delete(entry);
    await snapshots.prune(state.learner.first, (entry) => this.#held.has(entry));
    const [oldest, newer] = snapshots.whole;
    if (oldest === undefined || newer === undefined) return;
    const { entry: first } = oldest;
    if (first <= state.learner.first) return;
    dispatch({ type: 'compacted', first });
    await journal.compact(first);
  }
}
