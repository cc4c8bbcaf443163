import type { AgentIndex, Entry } from '../../core/types/ids.js';
import type { ActiveVersion } from '../../core/types/app-version.js';
import { quorumSize } from '../../core/types/quorum.js';

/** A node's report on its standby application (spec.md, "Greetings"). */
export interface StandbyReport {
  /** The entry from which the application started. */
  readonly state: Entry;
  /** All its responses from `state` up to this entry match those that clients received. */
  readonly agreed: Entry;
  /** Whether it has no known divergence since `state`. */
  readonly is_alike: boolean;
  /** Whether it can load another node's snapshot. */
  readonly loads: boolean;
  /** Whether it is a prestarted process that is waiting for its snapshot. */
  readonly is_fresh: boolean;
  /** Whether it must not replace a running active version. */
  readonly is_blocked?: boolean | undefined;
}

/** The leader's view of a voter. */
export interface VoterVersion {
  readonly index: AgentIndex;
  /** Whether it can be expected to vote. */
  readonly is_here: boolean;
  /** Whether it is ineligible for leadership for a reason other than its version. */
  readonly is_ineligible: boolean;
  /** Whether that is because its application has diverged. */
  readonly is_diverged?: boolean;
  /** A witness runs no version. */
  readonly is_witness?: boolean;
  /** Undefined if its version is unknown or it runs no application. */
  readonly version: string | undefined;
  /** Undefined if its version is active or its application is not connected. */
  readonly standby: StandbyReport | undefined;
  /** The features of its application, if reported. */
  readonly lacks_save?: boolean | undefined;
  readonly serves_reads?: boolean | undefined;
}

/** The leader's next action concerning the active version. */
export type VersionStep =
  /** Transfer leadership: this member runs the active version and the leader does not. */
  | { readonly kind: 'give-way'; readonly to: AgentIndex }
  /** Cut over: a majority runs this version and is able to continue. */
  | { readonly kind: 'take-over'; readonly version: string }
  | { readonly kind: 'wait' };

/**
 * Whether an application stores its own state and cannot load a snapshot, so that it can only continue from
 * that state.
 */
export function keepsOwnState({ state, loads }: Pick<StandbyReport, 'state' | 'loads'>): boolean {
  return state > 0 && !loads;
}

/**
 * Whether a standby can succeed a running version: it loads snapshots, or has matched every response from the
 * start of the log.
 */
function canFollow({ state, loads, is_alike, is_blocked }: StandbyReport): boolean {
  return is_blocked !== true && (loads || (state === 0 && is_alike));
}

/** Chooses the next step from the voters' reports (spec.md, "Application versions"). */
export function nextVersionStep(
  active_version: ActiveVersion,
  self: AgentIndex,
  voters: readonly VoterVersion[],
): VersionStep {
  const own = voters.find(({ index }) => index === self)?.version;
  const here = voters.filter(({ is_here, is_witness }) => is_here && is_witness !== true);
  const { version } = active_version;
  const isMajority = (
    other: string,
    isAble: (standby: StandbyReport) => boolean,
    supporters: number,
  ): boolean => {
    const able = here.filter((voter) => voter.version === other && voter.standby && isAble(voter.standby));
    return able.length + supporters >= quorumSize(voters.length);
  };
  if (own === undefined || own === version) {
    const others = new Set(here.flatMap((voter) => voter.version ?? []));
    const next = [...others].find((other) => other !== version && isMajority(other, canFollow, 0));
    return next === undefined ? { kind: 'wait' } : { kind: 'take-over', version: next };
  }
  const old = here.find((voter) => voter.version === version && !voter.is_ineligible);
  if (old !== undefined) return { kind: 'give-way', to: old.index };
  if (isMajority(own, ({ is_alike }) => is_alike, countWitnesses(voters))) {
    return { kind: 'take-over', version: own };
  }
  return { kind: 'wait' };
}

/**
 * Counts the reachable witnesses. They complete a majority only if no member can run the active version,
 * since requests would otherwise wait for a failed member.
 */
export function countWitnesses(voters: readonly VoterVersion[]): number {
  return voters.filter(({ is_here, is_witness }) => is_here && is_witness === true).length;
}
