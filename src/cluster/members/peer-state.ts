import { entry as entryOf, type Entry } from '../../core/types/ids.js';
import type { Greeting } from '../../core/types/message.js';
import { readRollout, type Rollout } from './rollout.js';
import type { Condition } from '../conditions/condition.js';
import { readCondition } from '../conditions/peer-condition.js';
import type { Exclusion } from './isolation.js';
import type { PeerChecks } from './link-monitor.js';

/** The greeting fields that describe the sender's application. */
export type AppReport = Pick<
  Greeting,
  | 'version'
  | 'saved'
  | 'silent_from'
  | 'is_unguarded'
  | 'next_version'
  | 'next_state'
  | 'standby'
  | 'close'
  | 'rollout'
  | 'cutover_failure'
  | 'lacks_save'
  | 'serves_reads'
  | 'differences'
  | 'needs_app'
  | 'has_external_app'
  | 'keeps'
  | 'backup'
  | 'time_ms'
  | 'later'
  | 'answered'
  | 'witness'
  | 'tiebreaker'
  | 'audit'
>;

/** The application version that is about to become active. */
export interface NextVersion {
  readonly version: string;
  readonly state: Entry | undefined;
}

/** A member's last reported state, and its reachability from this node. */
export interface PeerState {
  /** Why its votes are ignored; undefined if they count. */
  readonly refusal: string | undefined;
  /** Whether it can be expected to vote. */
  readonly is_present: boolean;
  /** Set if it is running, but must not lead (`isolation.ts`). An isolated member is not present. */
  readonly exclusion?: Exclusion | undefined;
  readonly checks?: PeerChecks;
  /** Undefined if no message has arrived since this node started. */
  readonly idle_ms: number | undefined;
  /** Its lag in entries at its last report; undefined if it has not reported. */
  readonly behind: number | undefined;
  /** Its lag in time (`LagMeter`); undefined if it has not reported. */
  readonly lag_ms?: number | undefined;
  /** Its commit index. */
  readonly committed?: Entry | undefined;
  /** The number of the last configuration entry that it has applied. */
  readonly changes?: number | undefined;
  /** Its paxosd version; undefined for releases that do not report it. */
  readonly release: string | undefined;
  /** Why it should not become leader now; undefined if it is eligible. */
  readonly ineligible: Condition | undefined;
  /** Its application version, if reported. */
  readonly version: string | undefined;
  /** The entry of its newest snapshot, if it has one. */
  readonly saved?: Entry | undefined;
  /** It has sent no response for this entry or any later one; undefined if unknown. */
  readonly unanswered_from?: Entry | undefined;
  /** Set if an activation must not rely on `unanswered_from` yet (`read-guard.ts`). */
  readonly is_unguarded?: true;
  /** Set by a leader during a cutover: the next version and, once saved, the entry of its snapshot. */
  readonly next?: NextVersion | undefined;
  /** Set if it takes part in closing a version. */
  readonly close?: Greeting['close'];
  /** The `count` of the last greeting of this node that it had received when it sent this report. */
  readonly heard?: number | undefined;
  /** Set if it runs a standby version. */
  readonly standby?: Greeting['standby'];
  readonly rollout?: Rollout | undefined;
  /** Set by a leader whose last cutover failed. */
  readonly cutover_failure?: string | undefined;
  /** The features of its application, if reported. */
  readonly lacks_save?: boolean | undefined;
  readonly serves_reads?: boolean | undefined;
  /** Set while an application that has connected on its own is attached to it. */
  readonly has_external_app?: true;
  /** Its state with respect to the managed program, if it has one. */
  readonly keeps?: Greeting['keeps'];
  /** Set if it was started with `--witness`. */
  readonly witness?: true;
  /** Its `FlushTimes.flush_ms`, if its disk is slow. */
  readonly flush_ms?: number | undefined;
  /** Set if its clients are delayed. */
  readonly is_delayed?: true;
  /** Its access to the tiebreaker, if it has one. */
  readonly tiebreaker?: Greeting['tiebreaker'];
  /** Set if it takes part in audits. */
  readonly audit?: Greeting['audit'];
}

/** The part of `PeerState` that comes from greetings. */
export type ReportedState = Omit<
  PeerState,
  'refusal' | 'is_present' | 'exclusion' | 'checks' | 'idle_ms' | 'lag_ms'
>;

export const NOTHING_REPORTED: ReportedState = {
  behind: undefined,
  release: undefined,
  ineligible: undefined,
  version: undefined,
};

/** `behind` is the sender's lag in entries. */
export function reportedBy(
  greeting: AppReport &
    Pick<Greeting, 'release' | 'unfit' | 'unfit_code' | 'committed' | 'flush_ms' | 'is_delayed'> &
    Partial<Pick<Greeting, 'heard' | 'changes'>>,
  behind: number,
): ReportedState {
  const {
    release,
    version,
    saved,
    silent_from: unanswered_from,
    next_version,
    next_state,
    standby,
    keeps,
  } = greeting;
  const { committed, witness, tiebreaker, flush_ms, is_delayed } = greeting;
  const { cutover_failure, lacks_save, serves_reads, close, heard, is_unguarded } = greeting;
  return {
    committed,
    changes: greeting.changes,
    behind,
    release,
    ineligible: readCondition(greeting.unfit, greeting.unfit_code),
    version: version === '' ? undefined : version,
    standby,
    rollout: readRollout(greeting.rollout),
    cutover_failure,
    lacks_save,
    serves_reads,
    keeps,
    close,
    heard,
    ...(witness === true && { witness }),
    ...(is_unguarded === true && { is_unguarded }),
    ...(greeting.has_external_app === true && { has_external_app: true }),
    ...(tiebreaker && { tiebreaker }),
    ...(greeting.audit && { audit: greeting.audit }),
    ...(flush_ms !== undefined && { flush_ms }),
    ...(is_delayed === true && { is_delayed }),
    next: next_version === '' ? undefined : { version: next_version, state: entryBefore(next_state) },
    saved: saved > 0 ? saved : undefined,
    unanswered_from: entryBefore(unanswered_from),
  };
}

/** Decodes an entry that is sent as entry + 1, with 0 for none. */
export function entryBefore(count: number): Entry | undefined {
  return count > 0 ? entryOf(count - 1) : undefined;
}
