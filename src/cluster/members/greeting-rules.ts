/**
 * The checks of a greeting, as pure functions. `refusalOf` decides whether the sender's votes may count, and
 * `identityConflictOf` whether the sender's records disqualify this node. Both return the message for the
 * operator.
 *
 * A replaced disk has another journal ID. A disk that was restored from a copy has the same ID, but its new
 * incarnation began with fewer batches than an earlier one had reported. Greetings also list the journal IDs
 * of the other founding members, so a node that has never met a member can still detect its replacement.
 */
import { isTooOld, UPGRADE_PROCEDURE } from '../../common/oldest-release.js';
import { formatAddress } from '../../core/types/address.js';
import { ATTACHMENTS_FORMAT, VERSIONS_FORMAT } from '../../core/types/configuration.js';
import { agentIndex, idOfAgent, type AgentIndex } from '../../core/types/ids.js';
import type { Member } from '../../core/types/membership.js';
import type { Greeting } from '../../core/types/message.js';
import type { MemberMetadataMap } from '../../journal/member-metadata.js';
import type { CommandLine } from './commands.js';
import {
  areSeparateClusters,
  differences,
  isRebuilt,
  listOf,
  describeOtherCluster,
  type Origin,
} from './member-lists.js';

/** The local state against which a greeting is checked (spec.md, "Greetings"). */
export interface GreetingContext extends Origin {
  readonly self: AgentIndex;
  /** Looks up a member in the logged membership. */
  readonly memberOf: (agent: AgentIndex) => Member | undefined;
  /**
   * The ID of this node's journal. `incarnation` identifies this incarnation, and `began` is the journal's
   * batch count at its start.
   */
  readonly journal: string;
  readonly incarnation: string;
  readonly began: number;
  readonly notes: MemberMetadataMap;
  /** The format of this node's data directory. */
  readonly format: () => number;
  /** Formats commands that messages suggest to the operator. */
  readonly command: CommandLine;
}

/** Length of the journal ID prefix that is sent to peers. */
const SHORT_NAME = 8;

const ADVICE = 'Restore the correct disk, or replace the member with "paxosd replace"';

/** Returns the known journal IDs, including this node's, in member order. */
export function journalsOf({ agents, self, journal, notes }: GreetingContext): string {
  return agents
    .map((_, i) => (i === self ? journal : (notes.get(agentIndex(i))?.journal ?? '')).slice(0, SHORT_NAME))
    .join(',');
}

/** Why this peer's votes must not be counted; undefined if the greeting is acceptable. */
export function refusalOf(here: GreetingContext, from: AgentIndex, greeting: Greeting): string | undefined {
  const peer = nameOf(here, from);
  const ours = listOf(here);
  if (areSeparateClusters(greeting.members, ours)) return otherClusterRefusal(here, from, greeting);
  if (greeting.members !== ours) {
    return `${peer} was initialised with a different member list: ${differences(greeting.members, ours, peer)}`;
  }
  const outdated = whyOutdated(peer, greeting, here.format());
  if (outdated !== undefined) return outdated;
  const member = here.memberOf(from);
  const { journal: voted = '' } = member ?? {};
  if (voted !== '' && !isSameJournal(voted, greeting.journal)) {
    return (
      `${peer} has a different journal from the one it voted with: its disk was replaced. Run ` +
      `"${here.command(`replace ${idOfAgent(from)} ${peer}`)}" and create a new data directory for it`
    );
  }
  const note = here.notes.get(from);
  // A member that has never voted may start over with an empty journal.
  const is_fresh = member?.role === 'joining' && voted === '' && member.demoted_ms === undefined;
  if (note !== undefined && !is_fresh && !isSameJournal(note.journal, greeting.journal)) {
    return `${peer} has a different journal than before: its disk was replaced, and its votes are lost. ${ADVICE}`;
  }
  if (note !== undefined && !is_fresh && note.life !== greeting.life && greeting.began < note.reached) {
    return (
      `${peer} has a shorter journal than before (${greeting.began} batches instead ` +
      `of ${note.reached}): its disk was rolled back or truncated. ${ADVICE}`
    );
  }
  const third = others(here, from, greeting).find(
    ({ noted, reported }) => noted !== '' && !isSameJournal(noted, reported),
  );
  if (third === undefined) return undefined;
  return (
    `${peer} and this node have recorded different journals for ${nameOf(here, third.index)}: ` +
    'one of them has counted votes from a replaced disk. Preserve all data and determine which'
  );
}

function whyOutdated(peer: string, { release, format }: Greeting, stored: number): string | undefined {
  // Other implementations of the specification may report no release.
  if (release !== '' && isTooOld(release)) {
    return `${peer} runs release ${release}, which cannot run in one cluster with this release. ${UPGRADE_PROCEDURE}`;
  }
  if (format >= leastFormat(stored)) return undefined;
  return `${peer} runs an older release that cannot read format ${stored} of this cluster; upgrade it`;
}

/**
 * The format that a peer must support once this node has stored `stored`. A peer that has missed an
 * upgrade would skip the entries that its application or replica needs.
 */
function leastFormat(stored: number): number {
  if (stored >= ATTACHMENTS_FORMAT) return stored;
  return stored >= VERSIONS_FORMAT ? VERSIONS_FORMAT : 0;
}

function otherClusterRefusal(here: GreetingContext, from: AgentIndex, { members }: Greeting): string {
  // The peer may hold the restored data, and must then not return to its old directory.
  const remedy = isRebuilt(members)
    ? 'If that cluster has replaced this one, stop this node and keep its data directory. Otherwise start the peer'
    : 'Start it';
  return (
    `${nameOf(here, from)} belongs to ${describeOtherCluster(members, listOf(here))}. ${remedy} from its ` +
    `data directory for this cluster, or remove it: "${here.command(`remove ${idOfAgent(from)}`)}"`
  );
}

/**
 * Detects an identity conflict: the peer's records show that this node's disk was replaced or rolled back.
 */
export function identityConflictOf(
  here: GreetingContext,
  from: AgentIndex,
  greeting: Greeting,
): string | undefined {
  if (greeting.members !== listOf(here)) return undefined;
  const peer = nameOf(here, from);
  const reported = greeting.journals.split(',')[here.self] ?? '';
  if (reported !== '' && !isSameJournal(reported, here.journal)) {
    return (
      `${peer} has recorded a different journal for this node: this node's disk was ` +
      'replaced, and its votes are lost. Restore the old disk, or run "paxosd replace ' +
      `${idOfAgent(here.self)} ${nameOf(here, here.self)}" on another member and create a ` +
      'new data directory here. Until then the cluster continues without this node'
    );
  }
  if (greeting.known === '' || greeting.known === here.incarnation || greeting.noted <= here.began) {
    return undefined;
  }
  return (
    `${peer} has recorded ${greeting.noted} batches in this node's journal, which ` +
    `had only ${here.began} at startup: this node's disk was rolled back or truncated. ` +
    'Restore its latest state. Until then the cluster continues without this node'
  );
}

/** Returns the journal IDs of third members that the greeting contains and this node has not recorded yet. */
export function newJournalsOf(
  here: GreetingContext,
  from: AgentIndex,
  greeting: Greeting,
): [AgentIndex, string][] {
  return others(here, from, greeting).flatMap(({ index, noted, reported }) =>
    noted === '' ? [[index, reported]] : [],
  );
}

interface ThirdPartyJournal {
  readonly index: AgentIndex;
  readonly noted: string;
  readonly reported: string;
}

function others(here: GreetingContext, from: AgentIndex, greeting: Greeting): ThirdPartyJournal[] {
  return greeting.journals.split(',').flatMap((reported, i) => {
    const index = agentIndex(i);
    if (reported === '' || index === from || index === here.self || i >= here.agents.length) return [];
    return [{ index, reported, noted: here.notes.get(index)?.journal ?? '' }];
  });
}

/** Either ID may be only a prefix. */
export function isSameJournal(a: string, b: string): boolean {
  const length = Math.min(a.length, b.length);
  return a.slice(0, length) === b.slice(0, length);
}

export function nameOf({ memberOf }: Pick<GreetingContext, 'memberOf'>, index: AgentIndex): string {
  const member = memberOf(index);
  return member === undefined ? `member ${idOfAgent(index)}` : formatAddress(member.address);
}

/**
 * Returns the message for a member that is not known to support a format. `has_greeted`: it has reported its
 * format.
 */
export function whyFormatUnsupported(name: string, has_greeted: boolean): string {
  return has_greeted
    ? `${name} runs an older release that does not support this operation; upgrade it`
    : `${name} has not confirmed that it supports this operation; ` +
        'if it is starting, wait; otherwise start it, or upgrade it if it runs an older release';
}
