import type { CustomCertificate } from '../../keys/custom-certificate.js';
import type { AuthenticatedAgent } from '../../keys/handshake.js';
import type { Keyring } from '../../keys/keyring.js';
import type { Role } from '../../keys/roles.js';

/**
 * Authentication settings of a port (spec.md, "Authentication and authorization"). Properties are read on
 * each use, so they may change while the node runs.
 */
export interface AuthConfig {
  /** The valid keys. After a change, all connections are revalidated within seconds. */
  readonly keyring: Keyring;
  /** Whether another member has this name. */
  readonly isPeer: (name: string) => boolean;
  /** Whether this node has this name. */
  readonly isSelf: (name: string) => boolean;
  /** Handles a seal negotiation. The callee owns the connection and must close it. */
  readonly onSeal: (proven: AuthenticatedAgent) => void;
  /** Host names and addresses for the generated certificate, in addition to the local ones. */
  readonly names: readonly string[];
  /** A custom certificate, served in addition to the generated one. */
  readonly given?: CustomCertificate | undefined;
  /** Whether plaintext is accepted from this machine only or from anywhere. */
  readonly plain: 'local' | 'all';
  /** The role of clients without a token; undefined denies them access. */
  readonly anonymous: Role | undefined;
  /**
   * Restricts writes to members and operators, because the log of `--keep` must contain only their entries.
   */
  readonly members_write?: boolean;
  /** Unix time for checking token and certificate expiry. Defaults to the system clock. */
  readonly now_ms?: () => number;
  /** Schedules periodic revalidation and returns a cancel function. The default interval is ten seconds. */
  readonly every?: (poll: () => void) => () => void;
}

/** The purposes of a connection between agents (spec.md, "Agent authentication"). */
export const PURPOSES = { seal: 'seal', talk: 'talk' } as const;

export function timeOf({ now_ms = Date.now }: Pick<AuthConfig, 'now_ms'>): number {
  return now_ms();
}
