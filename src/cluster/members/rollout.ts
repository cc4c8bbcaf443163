const PHRASES = {
  comparing: 'is being compared',
  able: 'is able to take over',
  'taking-over': 'is taking over',
  blocked: 'is blocked',
} as const;

/**
 * The rollout state of a node whose application version is not the active one (spec.md, "Rollout states").
 */
export interface Rollout {
  /** The node is ready only in the state `able`. */
  readonly state: keyof typeof PHRASES;
  readonly reason: string;
  /** Set in a node's own status if it is blocked only until `paxosd accept-version`. */
  readonly awaits_acceptance?: true;
}

/** Parses the state in a greeting; undefined if it is absent or unknown to this release. */
export function readRollout(
  reported: Readonly<Record<'state' | 'reason', string>> | undefined,
): Rollout | undefined {
  if (reported === undefined || !Object.hasOwn(PHRASES, reported.state)) return undefined;
  return { state: reported.state as Rollout['state'], reason: reported.reason };
}

/** Completes a sentence whose subject is the version. */
export function describeRollout({ state, reason }: Rollout): string {
  return `${PHRASES[state]}: ${reason}`;
}
