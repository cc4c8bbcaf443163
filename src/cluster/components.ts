/**
 * Connects the components that change the voters and the leader. A real node and the simulator both create
 * this class.
 *
 *     Members       membership changes and leadership transfers
 *     Tiebreaker    lets one of two voters continue alone, if the node has a bucket for that
 */
import type { AgentIndex } from '../core/types/ids.js';
import type { Driver } from '../driver/driver.js';
import { Members, type MembersOptions } from './members/members.js';
import { Tiebreaker, type TiebreakerOptions } from './tiebreaker/tiebreaker.js';

/** The node's application, as far as it affects who may lead. */
export interface ClusterApp extends Pick<MembersOptions, 'drainCalls' | 'scanSuccessors' | 'clockAhead_ms'> {
  /** Whether it could serve clients if this node became the sole voter. */
  readonly is_fit: boolean;
}

/** The bucket of a tiebreaker, and the state of the node's disk, program and backup that it consults. */
export interface TiebreakerParts
  extends
    Pick<TiebreakerOptions, 'store' | 'readmit_ms' | 'isSlow' | 'sharedFlush_ms' | 'isRetained'>,
    Pick<TiebreakerOptions, 'backup' | 'syncProblem' | 'findSuccessor'> {
  /** Whether the managed program fails on this node. */
  readonly isProgramFailing: () => boolean;
}

export interface ClusterComponentsOptions extends Omit<
  MembersOptions,
  'drainCalls' | 'scanSuccessors' | 'clockAhead_ms' | 'pair' | 'whyNotReadmit'
> {
  readonly driver: Pick<Driver, 'dispatch' | 'is_proposal_in_transit'>;
  /** A function, because the application's components are created after these. */
  readonly app: () => ClusterApp;
  /** Undefined if the node has no tiebreaker. */
  readonly tiebreaker: TiebreakerParts | undefined;
}

export class ClusterComponents {
  readonly members: Members;
  readonly tiebreaker: Tiebreaker | undefined;

  constructor(options: ClusterComponentsOptions) {
    const { app, tiebreaker } = options;
    this.members = new Members({
      ...options,
      drainCalls: (onDrained) => app().drainCalls(onDrained),
      scanSuccessors: () => app().scanSuccessors(),
      clockAhead_ms: (member) => app().clockAhead_ms(member),
      pair: () => this.tiebreaker?.status,
      whyNotReadmit: (member) => this.tiebreaker?.whyNotReadmit(member),
    });
    this.tiebreaker = tiebreaker && newTiebreaker(options, tiebreaker);
  }

  /** Whether a working tiebreaker lets one of two voters continue alone. */
  readonly hasTiebreaker = (): boolean => this.tiebreaker?.report.problem === '';

  /** Call when this node becomes the leader. */
  lead(): void {
    this.tiebreaker?.poll();
  }

  /** Call after each configuration entry. */
  onMembers(): void {
    this.members.follow();
    this.tiebreaker?.poll();
  }

  /** Call after each greeting from a member. */
  onGreeting(from: AgentIndex): void {
    this.members.onGreeting(from);
    this.tiebreaker?.poll();
  }
}

function newTiebreaker(options: ClusterComponentsOptions, parts: TiebreakerParts): Tiebreaker {
  const { state, journal, peers, driver, app, time, randomHex, log } = options;
  return new Tiebreaker({
    ...parts,
    state,
    journal,
    peers,
    randomHex,
    log,
    dispatch: (event) => driver.dispatch(event),
    isProposalInTransit: () => driver.is_proposal_in_transit,
    isFit: () => !parts.isProgramFailing() && app().is_fit,
    command: peers.command,
    after: time.after,
    now_ms: time.now_ms,
    time_ms: time.wall_ms,
  });
}
