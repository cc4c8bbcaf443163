import { hasReadVersion } from '../../../core/clients/application.js';
import type { AgentState } from '../../../core/state/state.js';
import { entry as entryOf } from '../../../core/types/ids.js';
import type { ResponseDigests } from '../../../journal/response-digests.js';
import type { After } from '../../../driver/ports.js';
import { afterTimeout } from '../../common/platform.js';
import { digestAt } from './digests.js';

/** How long answers wait to be noted. If a process is killed under load, its answers since the last note are unknown. */
const RECORD_DELAY_MS = 100;

/** So many answers are noted at a time: 20,000 in a second, which takes it a hundredth of its time. Of more, some are left out. */
const MAX_AT_ONCE = 2_000;

/** So few answers are noted before clients get them: so many times in a row, and once in this time if they go on coming. */
const MAX_SYNC_RESPONSES = 64;
const SYNC_BURST = 10;
const SYNC_INTERVAL_MS = 10;

/** Notes what the application of a leader has answered to clients. A follower learns these answers from the leader. */
export class ResponseRecorder {
  #next = entryOf(0);
  #led = false;
  /** Each note puts this off; one is made as long as it is past. */
  #next_sync_ms = -Infinity;
  #cancel: (() => void) | undefined;

  constructor(
    private readonly state: AgentState,
    private readonly record: Pick<
      ResponseDigests,
      'get' | 'set' | 'prepare' | 'write' | 'writeNow' | 'close' | 'onChange'
    >,
    private readonly now_ms = (): number => performance.now(),
    private readonly after: After = afterTimeout,
  ) {}

  start(): void {
    if (this.state.config.has_app) void this.record.prepare();
    this.record.onChange = () => this.#wake();
  }

  /** There is something to be noted, or to be written. */
  #wake(): void {
    this.#cancel ??= this.after(RECORD_DELAY_MS, () => {
      this.recordUpTo(MAX_AT_ONCE);
      void this.record.write();
      this.#cancel = undefined;
      if (this.#led && this.#next < this.state.clients.answers.given.to) this.#wake();
    });
  }

  /** Events were handled, and clients are told answers next. */
  soon(): void {
    const leads = this.state.proposer.reign !== undefined;
    const { to } = this.state.clients.answers.given;
    if (leads ? to > this.#next : this.#led) this.#wake();
    if (to <= this.#next || to - this.#next > MAX_SYNC_RESPONSES || !leads) return;
    const now_ms = this.now_ms();
    if (this.#next_sync_ms > now_ms) return;
    this.#next_sync_ms =
      Math.max(this.#next_sync_ms, now_ms - SYNC_BURST * SYNC_INTERVAL_MS) + SYNC_INTERVAL_MS;
    this.recordUpTo(MAX_SYNC_RESPONSES);
    this.record.writeNow();
  }

  recordUpTo(count: number): void {
    const { config, proposer, clients } = this.state;
    const { given } = clients.answers;
    const leads = proposer.reign !== undefined && config.has_app && hasReadVersion(this.state);
    // What it has answered last is noted when it leads no longer.
    if (leads || this.#led) {
      const first = Math.max(this.#next, given.from);
      const end = Math.min(given.to, first + count);
      for (let entry = entryOf(first); entry < end; entry = entryOf(entry + 1))
        // The client that asked first has that answer.
        if (this.record.get(entry) === 0) this.record.set(entry, digestAt(given, entry));
      this.#next = entryOf(Math.max(first, end));
    }
    this.#led = leads;
  }

  /** All that is left is noted, and on the disk, when this resolves. */
  async stop(): Promise<void> {
    this.#cancel?.();
    this.recordUpTo(Infinity);
    await this.record.close();
  }
}
