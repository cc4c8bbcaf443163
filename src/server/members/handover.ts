import { formatAddress } from '../../core/types/address.js';
import type { Event } from '../../core/types/event.js';
import type { AgentIndex } from '../../core/types/ids.js';
import { addressAt } from '../../core/types/membership.js';
import type { AgentState } from '../../core/state/state.js';
import { whyNoSuccessor, whyUnfit } from './member-list.js';
import type { Peers } from './peers.js';
import type { After } from '../../driver/ports.js';

/** However patient members are with a silent leader, a node that is to stop waits no longer for another one to lead. */
const MAX_HAND_OVER_MS = 3_000;

export interface HandoverOptions {
  readonly state: AgentState;
  readonly peers: Pick<Peers, 'peerState' | 'greetAll'>;
  readonly driver: { dispatch(event: Event): void };
  readonly after: After;
  /** Why the application here couldn't go on in the place of the leader's; undefined: it could. */
  readonly noSubstitute: () => string | undefined;
  readonly now_ms: () => number;
}

/** What has come of it: who leads now, or why nobody else does. */
export type Outcome =
  | { readonly ok: true; readonly leader: AgentIndex }
  | { readonly ok: false; readonly text: string };

interface Attempt {
  readonly to: AgentIndex;
  readonly ended: Promise<AgentIndex | undefined>;
  /** Undefined: nobody is known to lead. */
  end(leader: AgentIndex | undefined): void;
}

/** Has another node lead: before this one stops, or on demand (spec.md, "Leadership transfer"). The core carries it out. */
export class Handover {
  readonly #options: HandoverOptions;
  #attempt: Attempt | undefined;
  #is_stopping = false;
  /** Since when this node leads with an application that can't answer. */
  #stuck_ms: number | undefined;

  constructor(options: HandoverOptions) {
    this.#options = options;
  }

  get is_under_way(): boolean {
    return this.#attempt !== undefined;
  }

  /** Why this node should not be made the leader now; undefined: it may be. */
  get unfit(): string | undefined {
    const { state, noSubstitute } = this.#options;
    return whyUnfit(state, this.#is_stopping, noSubstitute());
  }

  /** Resolves when another node leads, or won't in time. A node that doesn't lead, or has no successor, just stops. */
  async beforeStop(): Promise<void> {
    this.#is_stopping = true;
    this.#options.peers.greetAll();
    await this.#attempt?.ended;
    const successor = this.#best();
    if (this.#options.state.proposer.reign === undefined || successor === undefined) return;
    await this.#handOver(successor);
  }

  /**
   * To be called now and then: a leader whose application hasn't been able to answer for as long as clients wait has one lead whose
   * application is. It may have been elected before that one was there.
   */
  relieve(): void {
    const { state, now_ms, noSubstitute } = this.#options;
    const { app_follows, request_timeout_ms } = state.config;
    if (state.proposer.reign === undefined || app_follows !== true || noSubstitute() === undefined) {
      this.#stuck_ms = undefined;
      return;
    }
    this.#stuck_ms ??= now_ms();
    if (now_ms() - this.#stuck_ms < request_timeout_ms || this.is_under_way) return;
    this.#stuck_ms = undefined;
    const successor = this.#best();
    if (successor !== undefined) void this.#handOver(successor);
  }

  /** To the member that is meant, counted from 0, or to the one that is furthest. */
  async transfer(to: AgentIndex | undefined): Promise<Outcome> {
    const { self, leader_timeout_ms } = this.#options.state.config;
    if (to === self) return { ok: true, leader: self };
    if (this.is_under_way)
      return refused('the lead is being handed over already; ask again when that is done');
    const reasons = this.#others.flatMap((peer) => ((to ?? peer) === peer ? (this.#whyNot(peer) ?? []) : []));
    const successor = to ?? this.#best();
    if (this.#others.length === 0) return refused('there is no other member');
    if (successor === undefined || (to !== undefined && reasons.length > 0))
      return refused(reasons.join('; '));
    const leader = await this.#handOver(successor);
    if (leader !== undefined && leader !== self) return { ok: true, leader };
    const why =
      this.#whyNot(successor) ?? `member ${successor + 1} did not come within ${leader_timeout_ms} ms`;
    const who = leader === undefined ? 'no leader is known now' : `member ${self + 1} leads on`;
    return refused(`${why}; ${who}`);
  }

  /** Has this member lead, whatever it says of itself: what speaks against it may be over by now. */
  give(to: AgentIndex): void {
    void this.#handOver(to);
  }

  /** The core has done what it was asked to. */
  over(leader: AgentIndex | undefined): void {
    this.#attempt?.end(leader);
  }

  /** A member has said how it is. Nobody waits for one that is about to go itself, as when a whole cluster is stopped. */
  heard(from: AgentIndex): void {
    const { state, peers } = this.#options;
    if (this.#attempt?.to === from && peers.peerState(from).unfit !== undefined)
      this.#attempt.end(state.config.self);
  }

  /** The node stops now, whatever comes of it. */
  stop(): void {
    this.#attempt?.end(undefined);
  }

  #handOver(to: AgentIndex): Promise<AgentIndex | undefined> {
    const { driver, after, state } = this.#options;
    // To finish, to be followed, and to hear of it: each takes a leader timeout at most.
    const limit_ms = Math.min(3 * state.config.leader_timeout_ms, MAX_HAND_OVER_MS);
    let tell: (leader: AgentIndex | undefined) => void = () => undefined;
    const ended = new Promise<AgentIndex | undefined>((resolve) => (tell = resolve));
    const end = (leader: AgentIndex | undefined): void => {
      this.#attempt = undefined;
      cancel();
      tell(leader);
    };
    const cancel = after(limit_ms, () => end(undefined));
    this.#attempt = { to, ended, end };
    driver.dispatch({ type: 'hand-over', successor: to });
    return ended;
  }

  get #others(): AgentIndex[] {
    const { config, learner } = this.#options.state;
    return learner.membership.voters.filter((peer) => peer !== config.self);
  }

  #whyNot(peer: AgentIndex): string | undefined {
    const address = addressAt(this.#options.state.learner.membership, peer);
    const name = address === undefined ? '' : formatAddress(address);
    return whyNoSuccessor(peer + 1, name, this.#options.peers.peerState(peer));
  }

  /** The best successor: it has the whole log, as far as this node can tell, and was heard last, so it is alive. */
  #best(): AgentIndex | undefined {
    const silenceOf = (peer: AgentIndex): number =>
      this.#options.peers.peerState(peer).heard_ms_ago ?? Infinity;
    const able = this.#others.filter((peer) => this.#whyNot(peer) === undefined);
    return able.sort((a, b) => silenceOf(a) - silenceOf(b))[0];
  }
}

function refused(text: string): Outcome {
  return { ok: false, text };
}
