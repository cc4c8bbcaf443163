import { createHash } from 'node:crypto';
import { formatAddress, type Address } from '../../core/types/address.js';

/** What tells a cluster from all others (spec.md, "Greetings"). */
export interface Origin {
  /** Those that it began with: all its members have the same list for ever. */
  readonly agents: readonly Address[];
  /** The name that it got when it was rebuilt from another one; absent: it wasn't. */
  readonly cluster?: string | undefined;
}

/** What stands before the name of a rebuilt cluster. No address has such a sign. */
const REBUILT = 'rebuilt=';

/** The list of members, as greetings carry it. */
export function listOf({ agents, cluster }: Origin): string {
  const names = agents.map(formatAddress);
  return (cluster === undefined ? names : [...names, REBUILT + cluster]).join(',');
}

/** The name by which clients know a cluster: a digest of its list, which tells them no addresses. */
export function publicClusterName(origin: Origin): string {
  return createHash('sha256').update(listOf(origin)).digest('hex').slice(0, 16);
}

/** The addresses in a list. */
export function namesIn(list: string): string[] {
  return list.split(',').filter((name) => !name.startsWith(REBUILT));
}

function clusterIn(list: string): string | undefined {
  return list.split(',').find((name) => name.startsWith(REBUILT));
}

/**
 * Whether two lists are those of two clusters of which at least one was rebuilt: each goes its own way. Where they differ in
 * addresses only, somebody has made a mistake.
 */
export function areSeparateClusters(theirs: string, ours: string): boolean {
  return clusterIn(theirs) !== clusterIn(ours);
}

/** Which cluster that is, for people, whose list is `theirs`: it and this one are apart. */
export function describeOtherCluster(theirs: string, ours: string): string {
  if (namesIn(theirs).join() !== namesIn(ours).join()) return 'another cluster';
  if (clusterIn(theirs) === undefined) return 'the cluster from which this one was rebuilt';
  if (clusterIn(ours) === undefined) return 'a cluster that was rebuilt from this one';
  return 'another cluster that was rebuilt from the same one';
}

/** Which addresses are missing where. */
export function differences(theirs: string, ours: string, peer: string): string {
  const [there, here] = [namesIn(theirs), namesIn(ours)];
  const lacks = (where: string, missing: string[]): string[] =>
    missing.length === 0
      ? []
      : [`${missing.join(' and ')} ${missing.length > 1 ? 'are' : 'is'} missing ${where}`];
  const found = [
    ...lacks(
      `at ${peer}`,
      here.filter((name) => !there.includes(name)),
    ),
    ...lacks(
      'here',
      there.filter((name) => !here.includes(name)),
    ),
  ];
  return found.join(', and ');
}
