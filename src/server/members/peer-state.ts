import { entry as entryOf, type Entry } from '../../core/types/ids.js';
import type { Greeting } from '../../core/types/message.js';

/** What a greeting says of the sender's application. */
export type AppReport = Pick<
  Greeting,
  | 'version'
  | 'saved'
  | 'silent_from'
  | 'next_version'
  | 'next_state'
  | 'standby'
  | 'keeps'
  | 'time_ms'
  | 'later'
  | 'answered'
>;

/** The version of the application that takes over soon. */
export interface NextVersion {
  readonly version: string;
  readonly state: Entry | undefined;
}

/** What a member has last said of itself, and how this node finds it. */
export interface PeerState {
  /** Why its votes don't count; undefined: they do. */
  readonly refusal: string | undefined;
  /** Whether its votes can be expected now. */
  readonly is_present: boolean;
  /** Undefined: it was not heard in this life. */
  readonly heard_ms_ago: number | undefined;
  /** How many entries it lacked when it said last how far it is; undefined: it never did. */
  readonly behind: number | undefined;
  /** It knew all entries below this one chosen. */
  readonly committed?: Entry | undefined;
  /** Undefined: it is of one that doesn't tell. */
  readonly release: string | undefined;
  readonly unfit: string | undefined;
  /** Which version of the application it runs; undefined: it hasn't said one. */
  readonly version: string | undefined;
  /** The newest state of its application that it has saved is that of this entry; undefined: it has none. */
  readonly saved?: Entry | undefined;
  /** It has told clients nothing about this entry, or any later one; undefined: it can't tell. */
  readonly silent_from?: Entry | undefined;
  /** It leads, and has that version take over soon, with the state of that entry once it is saved; undefined: it has none. */
  readonly next?: NextVersion | undefined;
  /** Its application waits to take over from another version; undefined: it doesn't. */
  readonly standby?: Greeting['standby'];
  /** How it stands to the program that the cluster keeps; undefined: it keeps none. */
  readonly keeps?: Greeting['keeps'];
}

/** What a member has said of itself. */
export type ReportedState = Omit<PeerState, 'refusal' | 'is_present' | 'heard_ms_ago'>;

export const NOTHING_REPORTED: ReportedState = {
  behind: undefined,
  release: undefined,
  unfit: undefined,
  version: undefined,
};

/** `behind`: how many entries the sender lacked. */
export function reportedBy(
  greeting: AppReport & Pick<Greeting, 'release' | 'unfit' | 'committed'>,
  behind: number,
): ReportedState {
  const { release, unfit, version, saved, silent_from, next_version, next_state, standby, keeps } = greeting;
  const { committed } = greeting;
  const said = (text: string): string | undefined => (text === '' ? undefined : text);
  return {
    committed,
    behind,
    release,
    unfit: said(unfit),
    version: said(version),
    standby,
    keeps,
    next: next_version === '' ? undefined : { version: next_version, state: entryBefore(next_state) },
    saved: saved > 0 ? saved : undefined,
    silent_from: entryBefore(silent_from),
  };
}

/** Undefined for 0, which says nothing. */
function entryBefore(count: number): Entry | undefined {
  return count > 0 ? entryOf(count - 1) : undefined;
}
