/**
 * Combines this node's two measurements into the pace that it reports (spec.md, "Slow machines"): its flushes
 * (`pace-monitor.ts`), and its transfers in comparison with those of the other voters (`link-trials.ts`).
 * Together they cover every part of a write. Everything that acts on a slow machine uses only the result.
 */
import type { AgentState } from '../../core/state/state.js';
import type { Address } from '../../core/types/address.js';
import type { AgentIndex } from '../../core/types/ids.js';
import { quorumSize } from '../../core/types/quorum.js';
import { transferOverLink } from '../../net/common/link-probe.js';
import { writtenBytes } from '../../process/work-watch.js';
import { CommitWait } from './commit-wait.js';
import type { Pace } from './isolation.js';
import { TRIAL_BYTES } from './link-comparison.js';
import type { LinkMonitor } from './link-monitor.js';
import { DELAYED_MS, LinkTrials } from './link-trials.js';
import type { PaceMonitor } from './pace-monitor.js';

export interface OwnPaceOptions {
  readonly state: AgentState;
  readonly here: Address;
  readonly disk: PaceMonitor;
  readonly links: Pick<LinkMonitor, 'checksOf' | 'majority_round_trip_ms'>;
  readonly addressOf: (peer: AgentIndex) => Address | undefined;
  /** The longest current wait of the managed program's clients on this node, without the program's own time. */
  readonly proxyWait_ms: () => number;
  /** See `ClientListener.takeLongestTransfer_ms`. */
  readonly takeClientTransfer_ms: () => number;
  /** Whether this node is the primary, and the clients of another node are delayed. */
  readonly hasDelayedReplica: () => boolean;
  /** See `LinkTrialsOptions`. */
  readonly isLinkFull: () => boolean;
  readonly now_ms: () => number;
}

export class OwnPace {
  readonly #options: OwnPaceOptions;
  readonly #commit_wait = new CommitWait();
  /**
   * Whether a client's request or response had been in transit for `DELAYED_MS` at the last tick. The client's
   * own link may be the reason, so this starts a trial, but is not reported as a delay.
   */
  #has_slow_transfer = false;
  readonly trials: LinkTrials;
  /** Whether a request had been waiting here for `DELAYED_MS` at the last tick. */
  is_delayed = false;

  constructor(options: OwnPaceOptions) {
    const { state, here, links, addressOf, hasDelayedReplica, isLinkFull, now_ms } = options;
    this.#options = options;
    this.trials = new LinkTrials({
      self: state.config.self,
      voters: () => state.learner.membership.voters,
      quorum: () => quorumSize(state.learner.membership.voters.length),
      isLinked: (peer) => {
        const { own_fault, peer_fault } = links.checksOf(peer);
        return own_fault === undefined && peer_fault === undefined;
      },
      transfer: (peer, onComplete) => {
        const address = addressOf(peer);
        return address ? transferOverLink(here, address, TRIAL_BYTES, onComplete) : () => undefined;
      },
      isDelayed: () => this.is_delayed || this.#has_slow_transfer || hasDelayedReplica(),
      isLinkFull,
      roundTrip_ms: () => links.majority_round_trip_ms ?? 0,
      writtenBytes,
      now_ms,
    });
  }

  get pace(): Pace {
    return this.trials.is_slow ? 'slow' : this.#options.disk.pace;
  }

  /** Call once per greeting interval. */
  tick(): void {
    const { state, disk, proxyWait_ms, takeClientTransfer_ms, now_ms } = this.#options;
    disk.tick();
    this.is_delayed = Math.max(this.#commit_wait.poll(state, now_ms()), proxyWait_ms()) >= DELAYED_MS;
    this.#has_slow_transfer = takeClientTransfer_ms() >= DELAYED_MS;
    this.trials.tick();
  }
}
