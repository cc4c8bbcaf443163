import { createHash } from 'node:crypto';
import { formatAddress, type Address } from '../../core/types/address.js';

/** The identity of a cluster (spec.md, "Greetings"). */
export interface Origin {
  /** The founding members. This list is the same on all members and never changes. */
  readonly agents: readonly Address[];
  /** The name assigned when the cluster was rebuilt from another one; absent otherwise. */
  readonly cluster?: string | undefined;
}

/** Prefix of a rebuilt cluster's name in the list. No address contains `=`. */
const REBUILT = 'rebuilt=';

/** Returns the member list in the format of a greeting. */
export function listOf({ agents, cluster }: Origin): string {
  const names = agents.map(formatAddress);
  return (cluster === undefined ? names : [...names, REBUILT + cluster]).join(',');
}

/**
 * Returns the cluster name that clients see: a digest of the member list, which reveals no addresses, and of the
 * cluster's nonce, if it has one. The nonce distinguishes a cluster that is created again at the same addresses.
 */
export function publicClusterName(origin: Origin, nonce = ''): string {
  return createHash('sha256').update(listOf(origin)).update(nonce).digest('hex').slice(0, 16);
}

/** Returns the addresses in a member list. */
export function namesIn(list: string): string[] {
  return list.split(',').filter((name) => !name.startsWith(REBUILT));
}

function clusterIn(list: string): string | undefined {
  return list.split(',').find((name) => name.startsWith(REBUILT));
}

export function isRebuilt(list: string): boolean {
  return clusterIn(list) !== undefined;
}

/**
 * Whether the lists belong to independent clusters, at least one of which was rebuilt. Lists that differ only
 * in their addresses indicate a configuration error instead.
 */
export function areSeparateClusters(theirs: string, ours: string): boolean {
  return clusterIn(theirs) !== clusterIn(ours);
}

/**
 * Describes the cluster with the list `theirs` for a message. Requires `areSeparateClusters(theirs, ours)`.
 */
export function describeOtherCluster(theirs: string, ours: string): string {
  if (namesIn(theirs).join() !== namesIn(ours).join()) return 'another cluster';
  if (clusterIn(theirs) === undefined) return 'the cluster from which this one was rebuilt';
  if (clusterIn(ours) === undefined) return 'a cluster that was rebuilt from this one';
  return 'another cluster that was rebuilt from the same one';
}

/** Describes which addresses are missing from each list. */
export function differences(theirs: string, ours: string, peer: string): string {
  const there = namesIn(theirs);
  const here = namesIn(ours);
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
  const withoutDots = (names: readonly string[]): string =>
    names
      .map((name) => name.replace('.:', ':'))
      .sort()
      .join();
  const hint = withoutDots(here) === withoutDots(there) ? '. The names differ only in a final dot' : '';
  return found.join(', and ') + hint;
}
