import type { AgentIndex, Entry } from '../../core/types/ids.js';
import type { ActiveVersion } from '../../core/types/app-version.js';
import { quorumSize } from '../../core/types/quorum.js';
import { list } from '../members/plan.js';

/** What a node says of its application while another version decides (spec.md, "Greetings"). */
export interface StandbyReport {
  /** The application has begun with the state to which the entries below this one led. */
  readonly state: Entry;
  /** It has answered all entries from there up to this one as clients were told. */
  readonly agreed: Entry;
  /** Whether no answer since then is known to be another one than clients were told. */
  readonly is_alike: boolean;
  /** Whether it can read a state that another node has saved. */
  readonly loads: boolean;
  /** A fresh process of it waits for the state that it is to begin with. */
  readonly is_fresh: boolean;
}

/** A voter, as the leader knows it. */
export interface VoterVersion {
  readonly index: AgentIndex;
  /** Whether its vote can be expected now. */
  readonly is_here: boolean;
  /** Whether it had better not lead now, for another reason than its version. */
  readonly is_unfit: boolean;
  /** Undefined: it can't tell, or runs no application. */
  readonly version: string | undefined;
  /** Undefined: its version decides, or its application isn't there. */
  readonly standby: StandbyReport | undefined;
}

/** What a leader does next about the version that decides. */
export type VersionStep =
  /** All voters run this version, and the log names none yet. */
  | { readonly kind: 'name'; readonly version: string }
  /** This member runs the version that decides, and the leader doesn't. */
  | { readonly kind: 'give-way'; readonly to: AgentIndex }
  /** A majority runs this version, and can go on. */
  | { readonly kind: 'take-over'; readonly version: string }
  /** Nothing for now. `why`: nobody is answered meanwhile, for this reason. */
  | { readonly kind: 'wait'; readonly why?: string };

/** Whether an application keeps its state itself, and can read no other: it goes on with that, or not at all. */
export function keepsOwnState({ state, loads }: StandbyReport): boolean {
  return state > 0 && !loads;
}

/** Whether an application could take over from one that is there: with its state, or as it has answered like it from the beginning. */
function canFollow({ state, loads, is_alike }: StandbyReport): boolean {
  return loads || (state === 0 && is_alike);
}

/** Decides it from what the voters say of themselves (spec.md, "Application versions"). */
export function nextVersionStep(
  deciding: ActiveVersion | undefined,
  self: AgentIndex,
  voters: readonly VoterVersion[],
): VersionStep {
  const own = voters.find(({ index }) => index === self)?.version;
  const here = voters.filter(({ is_here }) => is_here);
  if (deciding === undefined) {
    const isCommon = own !== undefined && voters.every((voter) => voter.is_here && voter.version === own);
    return isCommon ? { kind: 'name', version: own } : { kind: 'wait' };
  }
  const { version } = deciding;
  const isMajority = (other: string, isAble: (standby: StandbyReport) => boolean): boolean => {
    const able = here.filter((voter) => voter.version === other && voter.standby && isAble(voter.standby));
    return able.length >= quorumSize(voters.length);
  };
  if (own === undefined || own === version) {
    const others = new Set(here.flatMap((voter) => voter.version ?? []));
    const next = [...others].find((other) => other !== version && isMajority(other, canFollow));
    return next === undefined ? { kind: 'wait' } : { kind: 'take-over', version: next };
  }
  const old = here.find((voter) => voter.version === version && !voter.is_unfit);
  if (old !== undefined) return { kind: 'give-way', to: old.index };
  if (isMajority(own, ({ is_alike }) => is_alike)) return { kind: 'take-over', version: own };
  return { kind: 'wait', ...whyUnavailable(version, here) };
}

function whyUnavailable(version: string, here: readonly VoterVersion[]): { readonly why?: string } {
  const old = here.find((voter) => voter.version === version);
  if (old !== undefined)
    return {
      why: `member ${old.index + 1}, which has version ${version} of the application, can't lead yet`,
    };
  const versions = new Set(here.map((voter) => voter.version));
  if (versions.size < 2) return {};
  const ids = list(here.map(({ index }) => index + 1));
  return {
    why:
      `no member has version ${version} of the application any more, and members ${ids} run different versions; if they are one ` +
      'program, start them with the same --app-version',
  };
}
