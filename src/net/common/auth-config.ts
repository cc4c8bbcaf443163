import type { GivenCertificate } from '../../keys/given-certificate.js';
import type { ProvenAgent } from '../../keys/handshake.js';
import type { Keyring } from '../../keys/keyring.js';
import type { Role } from '../../keys/roles.js';

/**
 * What a port has to know to let in only whom a cluster's key lets in (spec.md, "Authentication and authorization"). All of it is looked up when
 * it is needed, so that it may change while the node runs.
 */
export interface AuthConfig {
  /** The keys that count now. When others stand here all connections are checked anew, at once or a few seconds later. */
  readonly keyring: Keyring;
  /** Whether another member has this name. */
  readonly isPeer: (name: string) => boolean;
  /** Whether this node has it. */
  readonly isSelf: (name: string) => boolean;
  /** An agent has called to agree on a seal: whoever is told goes on with it, and ends the connection. */
  readonly onSeal: (proven: ProvenAgent) => void;
  /** By which names and addresses clients reach the node, beside those on its own machine: they stand in its certificate. */
  readonly names: readonly string[];
  /** A certificate that the node was given, beside the one that it makes. */
  readonly given?: GivenCertificate | undefined;
  /** Who may speak plain text: programs on this machine only, or everybody. */
  readonly plain: 'local' | 'all';
  /** What those may do who show no token; undefined: nothing. */
  readonly anonymous: Role | undefined;
  /** Whether values are logged for the members and operators alone. */
  readonly members_write?: boolean;
  /** Milliseconds since 1970, for the ends of tokens and certificates; the system's clock if absent. */
  readonly now_ms?: () => number;
  /** Has `look` called again and again, and gives back what ends that; every ten seconds if absent. */
  readonly every?: (look: () => void) => () => void;
}

/** What an agent calls a port for (spec.md, "Agent authentication"). */
export const PURPOSES = { seal: 'seal', talk: 'talk' } as const;

export function timeOf({ now_ms = Date.now }: Pick<AuthConfig, 'now_ms'>): number {
  return now_ms();
}
