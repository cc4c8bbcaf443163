import { hasReadVersion } from '../../../core/clients/application.js';
import type { AgentState } from '../../../core/state/state.js';
import { entry as entryOf } from '../../../core/types/ids.js';
import type { ResponseDigests } from '../../../journal/response-digests.js';
import { digestAt } from './digests.js';
import type { Time } from '../../../common/time.js';

/**
 * Delay before responses are recorded. If the process is killed under load, the digests of this interval are
 * lost.
 */
const RECORD_DELAY_MS = 100;

/**
 * Responses recorded per interval: 20,000 per second, about 1% of the CPU time. At higher rates some are
 * omitted.
 */
const MAX_AT_ONCE = 2_000;

/**
 * Up to this many responses are recorded before they are sent, at most `SYNC_BURST` times in a burst and then
 * once per `SYNC_INTERVAL_MS`.
 */
const MAX_SYNC_RESPONSES = 64;
const SYNC_BURST = 10;
const SYNC_INTERVAL_MS = 10;

/**
 * Records digests of the responses that the leader sends to clients. Followers obtain them from the leader.
 */
export class ResponseRecorder {
  #next = entryOf(0);
  #led = false;
  /** Rate limiter: a synchronous write is allowed once this time has passed, and each one advances it. */
  #next_sync_ms = -Infinity;
  #cancel: (() => void) | undefined;

  constructor(
    private readonly state: AgentState,
    private readonly record: Pick<
      ResponseDigests,
      'get' | 'set' | 'prepare' | 'write' | 'writeNow' | 'close' | 'onChange'
    >,
    private readonly time: Pick<Time, 'now_ms' | 'after'>,
  ) {}

  start(): void {
    if (this.state.config.has_app) void this.record.prepare();
    this.record.onChange = () => this.#wake();
  }

  /** Schedules recording and writing. */
  #wake(): void {
    this.#cancel ??= this.time.after(RECORD_DELAY_MS, () => {
      this.recordUpTo(MAX_AT_ONCE);
      void this.record.write();
      this.#cancel = undefined;
      if (this.#led && this.#next < this.state.clients.answers.cache.to) this.#wake();
    });
  }

  /** Call after each batch of events, before the responses are sent. */
  soon(): void {
    const leads = this.state.proposer.term !== undefined;
    const { to } = this.state.clients.answers.cache;
    if (leads ? to > this.#next : this.#led) this.#wake();
    if (to <= this.#next || to - this.#next > MAX_SYNC_RESPONSES || !leads) return;
    const now_ms = this.time.now_ms();
    if (this.#next_sync_ms > now_ms) return;
    this.#next_sync_ms =
      Math.max(this.#next_sync_ms, now_ms - SYNC_BURST * SYNC_INTERVAL_MS) + SYNC_INTERVAL_MS;
    this.recordUpTo(MAX_SYNC_RESPONSES);
    this.record.writeNow();
  }

  recordUpTo(count: number): void {
    const { config, proposer, clients } = this.state;
    const { cache } = clients.answers;
    // A node that was elected in doubt has sent none of its responses.
    const has_sent = this.#led || clients.answers.is_doubted !== true;
    const leads = proposer.term !== undefined && config.has_app && hasReadVersion(this.state) && has_sent;
    // The last responses are still recorded after a step-down.
    if (leads || this.#led) {
      const first = Math.max(this.#next, cache.from);
      const end = Math.min(cache.to, first + count);
      for (let entry = entryOf(first); entry < end; entry = entryOf(entry + 1))
      // Keep an existing digest: it is the response that the first client received.
      {
        if (this.record.get(entry) === 0) this.record.set(entry, digestAt(cache, entry));
      }
      this.#next = entryOf(Math.max(first, end));
    }
    this.#led = leads;
  }

  /** Records all remaining responses. Resolves when they are durable. */
  async stop(): Promise<void> {
    this.#cancel?.();
    this.recordUpTo(Infinity);
    await this.record.close();
  }
}
