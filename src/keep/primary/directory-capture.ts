import { describeError } from '../../common/errors.js';
import type { Log } from '../../common/logging.js';
import type { FileChunk } from '../common/log-entries.js';
import type { Program } from '../program/supervisor.js';
import type { ControlClient } from '../replica/control.js';

/** The reason for blocked cuts is reported once it has lasted this long. */
const REPORT_MS = 2_000;

/** Without output or events, a cut is requested this often, for the changes that periodic checks find. */
const IDLE_CUT_MS = 1_000;

export interface DirectoryCaptureOptions {
  readonly control: Pick<ControlClient, 'request' | 'has_changes'>;
  readonly program: Pick<Program, 'freeze' | 'thaw' | 'pids'>;
  /** Whether the next cut must also compare the files that change without events. */
  readonly hasOutput: () => boolean;
  /** Whether the program has exited for a switchover or a shutdown. */
  readonly hasLeft: () => boolean;
  /** Why the directory must not be committed yet; undefined if it may. */
  readonly whyHeld: () => Promise<string | undefined>;
  readonly onLost: () => void;
  readonly log: Log;
}

/** The node's side of the capture of a directory: requests cuts from the replica process during one epoch. */
export class DirectoryCapture {
  readonly #options: DirectoryCaptureOptions;
  #chunks: readonly string[] = [];
  #paused: readonly number[] | undefined;
  #blocked: { readonly since_ms: number; readonly reason: string; is_logged: boolean } | undefined;
  #is_stopped = false;
  /** When the last cut was requested, if it had no output to cover and found nothing. */
  #idle_ms = -Infinity;
  /** Whether the last poll only staged data, so that its chunks neither commit nor release output. */
  is_partial = false;

  constructor(options: DirectoryCaptureOptions) {
    this.#options = options;
  }

  /** Why responses have been withheld for some time; undefined if they have not. */
  get problem(): string | undefined {
    return this.#blocked?.is_logged === true ? this.#blocked.reason : undefined;
  }

  /** See `ChangeCapture.poll`. */
  async poll(): Promise<number | 'blocked' | undefined> {
    const { control, hasOutput, hasLeft, whyHeld, onLost, log } = this.#options;
    try {
      const held = await whyHeld();
      const now_ms = performance.now();
      const is_quiet = held === undefined && this.#paused === undefined && !hasOutput();
      if (is_quiet && !control.has_changes && now_ms - this.#idle_ms < IDLE_CUT_MS) return 0;
      control.has_changes = false;
      const request = {
        has_output: hasOutput(),
        paused: this.#paused,
        is_held: held !== undefined,
        is_final: hasLeft(),
      };
      const { outcome, chunks, needs_pause, reason } = await control.request('cut', request);
      if (this.#is_stopped) return undefined;
      this.#chunks = chunks;
      this.#idle_ms = is_quiet && outcome === 'complete' && chunks.length === 0 ? now_ms : -Infinity;
      this.is_partial = outcome !== 'complete';
      this.#pause(needs_pause && (this.is_partial || chunks.length > 0));
      if (outcome === 'blocked') this.#block(held ?? reason ?? '');
      else if (outcome === 'complete') this.#blocked = undefined;
      return outcome === 'blocked' && chunks.length === 0 ? 'blocked' : chunks.length;
    } catch (error) {
      if (this.#is_stopped) return undefined;
      log('error', 'keep-lost', `${describeError(error)}. Restarting the program from the replicated state`);
      onLost();
      return undefined;
    }
  }

  #block(reason: string): void {
    const now_ms = performance.now();
    if (this.#blocked?.reason !== reason) this.#blocked = { since_ms: now_ms, reason, is_logged: false };
    if (this.#blocked.is_logged || now_ms - this.#blocked.since_ms < REPORT_MS) return;
    this.#blocked.is_logged = true;
    this.#options.log('warn', 'keep-waits', `withholding responses: ${reason}`);
  }

  /** D6: pauses the program until the result of the next poll. */
  throttle(): void {
    if (!this.#is_stopped) this.#pause(true);
  }

  #pause(is_paused: boolean): void {
    const { program } = this.#options;
    if (is_paused === (this.#paused !== undefined)) return;
    if (is_paused) program.freeze('cut');
    else program.thaw('cut');
    this.#paused = is_paused ? program.pids() : undefined;
  }

  /** Whether nothing has changed since the last poll, as of some time after this call. */
  isLatest(): Promise<boolean> {
    return this.#options.control.request('isLatest', {}).catch(() => false);
  }

  get count(): number {
    return this.#chunks.length;
  }

  part(number: number): FileChunk | undefined {
    const content = this.#chunks[number];
    return content === undefined ? undefined : { file: 0, content };
  }

  /** The log has accepted the chunks of the last poll. */
  confirm(): void {
    if (!this.is_partial) this.#pause(false);
  }

  stop(): void {
    this.#is_stopped = true;
    this.#pause(false);
  }
}
