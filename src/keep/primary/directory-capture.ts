/**
 * The node's side of the capture during one epoch. A cut is the state of the program's files
 * at one instant. The replica process computes its differences from the store (`capture/capture.ts`); this
 * class requests cuts, and holds their chunks until the log has accepted them.
 *
 * A request has one of three outcomes:
 *
 * - `complete`: the chunks commit the cut, and the output that preceded the request can then be released.
 * - `partial`: the change is large or the files are still changing. The chunks only stage data.
 * - `blocked`: a file cannot be read now. If that lasts, it is reported, and then causes a failover.
 *
 * Any error ends the epoch, because it is unknown which changes the replica process has consumed.
 *
 * Invariants:
 *
 * - While output is waiting, a cut is never omitted merely to save time.
 * - `is_partial` is set unless the cut was complete, so that the state machine releases nothing.
 * - A large chunk is passed as a file, its draft. That is retained until the log has accepted the chunk or
 *   the epoch has ended, because a retry needs it.
 *
 * The replica process does not control the program, so this class also pauses it when a cut needs that.
 */
import { describeError } from '../../common/errors.js';
import type { Log } from '../../common/logging.js';
import { disk } from '../../journal/storage.js';
import type { AttachmentStore } from '../../snapshots/attachment-store.js';
import {
  attachmentBytes,
  DRAFT_SUFFIX,
  isAttachmentName,
  readAttachment,
} from '../../snapshots/attachments.js';
import { GROWTH_PER_CUT, type Cut } from '../capture/capture.js';
import type { Program } from '../program/process/supervisor.js';
import type { ControlClient } from '../replica/control.js';
import { TransferWindow } from './transfer-window.js';
import { IDLE_CHECK_MS } from './cycle.js';
import { conditionIf, type Condition } from '../../cluster/conditions/condition.js';

/**
 * A cut that stays blocked is reported after the first duration, and causes a failover after the second
 * (D15).
 */
const BLOCKED_REPORT_MS = 2_000;
const BLOCKED_FAILOVER_MS = 4_000;
/** Fewer results may be unrelated failures during one long cut. */
const MIN_BLOCKED_RESULTS = 5;
/** A cut that makes progress is only reported. */
const SLOW_REPORT_MS = 5_000;
/** A request counts as blocked after this time. A replica process that copies a large file needs seconds. */
const UNRESPONSIVE_MS = 30_000;

/**
 * A growing file is compared again at each cut. While no output waits, cuts therefore rest in proportion to
 * those bytes, and take about a tenth of the time at most (D6).
 */
const REST_MS_PER_BYTE = 3 / 2 ** 20;

/**
 * Without output or events, a cut is requested once a second, for the changes that periodic checks find. It
 * is the first poll after this time, which allows for late timers.
 */
const IDLE_CUT_MS = 1_000 - IDLE_CHECK_MS / 2;

/** Even a link of 1 Mbit/s carries a chunk of this length to two replicas in about a second. */
const MAX_SMALL_LENGTH = 64 * 1024;

export interface DirectoryCaptureOptions {
  readonly control: Pick<ControlClient, 'request' | 'has_changes'>;
  readonly program: Pick<Program, 'suspend' | 'resume' | 'pids' | 'namespace_pid'>;
  /** Whether the next cut must also compare the files that change without events. */
  readonly hasOutput: () => boolean;
  /** Whether the program has exited for a switchover or a shutdown. */
  readonly hasLeft: () => boolean;
  /** Why the directory must not be committed yet; undefined if it may. */
  readonly whyHeld: () => Promise<string | undefined>;
  /** Whether the log has the directory, so that another node could serve from it. */
  readonly isReplicated: () => boolean;
  readonly attachments: Pick<AttachmentStore, 'release' | 'releaseAll'>;
  readonly data_dir: string;
  /** The epoch must end because of `error`. */
  readonly onLost: (error: unknown) => void;
  readonly log: Log;
}

export class DirectoryCapture {
  readonly #options: DirectoryCaptureOptions;
  #chunks: readonly string[] = [];
  /** When the chunks arrived, and those of them that name a draft that the node retains. */
  #received_ms = 0;
  #drafts: readonly string[] = [];
  /** The removal of the drafts that a failed capture has left. */
  #sweep: Promise<void> | undefined;
  /** The chunk that was submitted last. */
  #submitted: string | undefined;
  readonly #window = new TransferWindow();
  #suspended_pids: readonly number[] | undefined;
  /** When the cut in progress began, and when its pending request was sent. */
  #began_ms: number | undefined;
  #requested_ms: number | undefined;
  /** What occupies the cut in progress, and since when it has been blocked. */
  #activity = '';
  #blocked:
    | {
        readonly since_ms: number;
        readonly count: number;
        readonly reason: string;
        readonly is_held: boolean;
      }
    | undefined;
  /** The stages of this cut that were logged. */
  readonly #logged = new Set<'slow' | 'blocked' | 'fault'>();
  #recompared_bytes = 0;
  #rest_end_ms = -Infinity;
  #is_stopped = false;
  /** When the last cut was requested, if it had no output to cover and found nothing. */
  #idle_ms = -Infinity;
  /** Whether the last poll only staged data, so that its chunks neither commit nor release output. */
  is_partial = false;

  constructor(options: DirectoryCaptureOptions) {
    this.#options = options;
  }

  /** Why cuts have been blocked for some time; undefined if they have not. */
  get problem(): string | undefined {
    return this.#logged.has('blocked') ? this.#blocked?.reason : undefined;
  }

  /** Why responses have been waiting for seconds for a cut that makes progress. */
  get delay(): string | undefined {
    return this.#logged.has('slow') ? `responses are delayed: ${this.#activity}` : undefined;
  }

  /** Set once cuts have been blocked for so long that another node should become the primary. */
  get fault(): Condition | undefined {
    return this.#logged.has('fault') ? conditionIf('capture-blocked', this.#blocked?.reason) : undefined;
  }

  /**
   * How much of an upload the program may receive per cut. Each cut compares the whole growing file, so a
   * fixed amount would take quadratic time in total. An amount that grows with the file takes linear time
   * (D6).
   */
  get paced_bytes(): number {
    return Math.max(this.#window.bytes, GROWTH_PER_CUT * this.#recompared_bytes);
  }

  /** Whether the last cut found nothing, so that the replica process reports the next event. */
  get is_idle(): boolean {
    return this.#idle_ms > -Infinity && !this.#options.control.has_changes;
  }

  /**
   * Takes a cut and returns its number of chunks. `blocked` means that no output may be released. Returns
   * undefined if the epoch has ended.
   */
  async poll(): Promise<number | 'blocked' | undefined> {
    const { control, hasOutput, hasLeft, whyHeld, onLost, log } = this.#options;
    try {
      this.#sweep ??= this.#options.attachments.releaseAll();
      await this.#sweep;
      const held = await whyHeld();
      const now_ms = performance.now();
      const is_quiet = held === undefined && this.#suspended_pids === undefined && !hasOutput();
      const is_idle = !control.has_changes && now_ms - this.#idle_ms < IDLE_CUT_MS;
      if (is_quiet && (is_idle || now_ms < this.#rest_end_ms)) return 0;
      this.#began_ms ??= now_ms;
      this.#requested_ms = now_ms;
      control.has_changes = false;
      const request = {
        has_output: hasOutput(),
        paused: this.#suspended_pids,
        is_held: held !== undefined,
        is_final: hasLeft(),
        namespace_pid: this.#options.program.namespace_pid,
        window_bytes: this.#window.bytes,
      };
      const cut = await control.request('cut', request);
      return this.#receive(cut, held, is_quiet ? now_ms : -Infinity);
    } catch (error) {
      if (this.#is_stopped) return undefined;
      log('error', 'keep-lost', `${describeError(error)}. Restarting the program from the replicated state`);
      onLost(error);
      return undefined;
    }
  }

  /** Returns as `poll`. `idle_ms` is the next value of `#idle_ms` if the cut has found nothing. */
  #receive(cut: Cut, held: string | undefined, idle_ms: number): number | 'blocked' | undefined {
    const { outcome, chunks, needs_pause } = cut;
    this.#requested_ms = undefined;
    this.#drafts = [...this.#drafts, ...chunks.filter(isAttachmentName)];
    if (this.#is_stopped) {
      this.#releaseDrafts();
      return undefined;
    }
    this.#chunks = chunks;
    this.#received_ms = performance.now();
    this.#idle_ms = outcome === 'complete' && chunks.length === 0 ? idle_ms : -Infinity;
    this.is_partial = outcome !== 'complete';
    this.#setSuspended(needs_pause && (this.is_partial || chunks.length > 0));
    this.#note(cut, held);
    return outcome === 'blocked' && chunks.length === 0 ? 'blocked' : chunks.length;
  }

  #note({ outcome, chunks, reason = '', recompared_bytes }: Cut, held: string | undefined): void {
    const now_ms = performance.now();
    this.#activity = reason;
    this.#recompared_bytes = recompared_bytes ?? this.#recompared_bytes;
    if (outcome === 'blocked') this.#block(held ?? reason, held !== undefined, now_ms);
    if (outcome !== 'complete') return;
    if (chunks.length > 0) this.#rest_end_ms = now_ms + REST_MS_PER_BYTE * this.#recompared_bytes;
    this.#began_ms = undefined;
    this.#blocked = undefined;
    this.#logged.clear();
  }

  #block(reason: string, is_held: boolean, since_ms: number): void {
    const { isReplicated } = this.#options;
    const earlier = this.#blocked?.is_held === is_held ? this.#blocked : { since_ms, count: 0 };
    this.#blocked = { since_ms: earlier.since_ms, count: earlier.count + 1, reason, is_held };
    const blocked_ms = this.#blocked.count < MIN_BLOCKED_RESULTS ? 0 : performance.now() - earlier.since_ms;
    if (blocked_ms >= BLOCKED_REPORT_MS) this.#logOnce('blocked', `withholding responses: ${reason}`);
    if (blocked_ms >= BLOCKED_FAILOVER_MS && !is_held && isReplicated()) {
      this.#logOnce('fault', `failing over if another node is eligible: ${reason}`);
    }
  }

  #logOnce(stage: 'slow' | 'blocked' | 'fault', text: string): void {
    if (!this.#logged.has(stage)) this.#options.log('warn', 'keep-waits', text);
    this.#logged.add(stage);
  }

  /** Called periodically. */
  tick(): void {
    const now_ms = performance.now();
    const requested_ms = this.#requested_ms ?? now_ms;
    if (now_ms - requested_ms >= UNRESPONSIVE_MS) {
      this.#block('the replica process does not respond. Check the disks of this node', false, requested_ms);
    }
    if (now_ms - (this.#began_ms ?? now_ms) < SLOW_REPORT_MS || this.problem !== undefined) return;
    this.#activity ||= 'the replica process is busy';
    if (this.#options.hasOutput()) this.#logOnce('slow', `responses are delayed: ${this.#activity}`);
  }

  /**
   * Pauses a program that writes faster than the log accepts data, until the result of the next poll (D6).
   */
  throttle(): void {
    if (!this.#is_stopped) this.#setSuspended(true);
  }

  #setSuspended(is_suspended: boolean): void {
    const { program } = this.#options;
    if (is_suspended === (this.#suspended_pids !== undefined)) return;
    if (is_suspended) program.suspend('cut');
    else program.resume('cut');
    this.#suspended_pids = is_suspended ? program.pids() : undefined;
  }

  /** Whether nothing has changed since the last poll, as of some time after this call. */
  isLatest(): Promise<boolean> {
    return this.#options.control.request('isLatest', {}).catch(() => false);
  }

  get count(): number {
    return this.#chunks.length;
  }

  /** Whether a slow link may need seconds for one of the chunks. */
  get is_large(): boolean {
    return this.#chunks.some((chunk) => isAttachmentName(chunk) || chunk.length > MAX_SMALL_LENGTH);
  }

  part(number: number): string | undefined {
    const content = this.#chunks[number];
    if (content !== undefined && content === this.#submitted) void this.#checkDraft(content);
    this.#submitted = content;
    return content;
  }

  /**
   * Ends the epoch if a chunk that is submitted again has lost its attachment, because no retry could
   * succeed.
   */
  async #checkDraft(name: string): Promise<void> {
    const { data_dir, log, onLost } = this.#options;
    if (!this.#drafts.includes(name)) return;
    try {
      await readAttachment(disk, data_dir, name, DRAFT_SUFFIX).catch(() =>
        readAttachment(disk, data_dir, name),
      );
    } catch (error) {
      if (!this.#drafts.includes(name)) return;
      const text =
        `cannot replicate a change: its attachment ${name} in ${data_dir} is missing, damaged or unreadable. ` +
        'Restarting the program from the replicated state; check the disk and the limit on open files';
      log('error', 'keep-lost', text);
      onLost(error);
    }
  }

  /** The log has accepted the chunks of the last poll. */
  confirm(): void {
    const bytes = this.#drafts.reduce((sum, name) => sum + attachmentBytes(name), 0);
    this.#window.note(bytes, performance.now() - this.#received_ms);
    this.#releaseDrafts();
    if (!this.is_partial) this.#setSuspended(false);
  }

  #releaseDrafts(): void {
    for (const name of this.#drafts) void this.#options.attachments.release(name);
    this.#drafts = [];
  }

  stop(): void {
    this.#is_stopped = true;
    this.#releaseDrafts();
    this.#setSuspended(false);
  }
}
