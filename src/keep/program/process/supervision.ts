/**
 * The settings with which a node starts, checks and stops the program, and the URL that it displays for it.
 * They are immutable and local to the node. `supervisor.ts` and `health-check.ts` apply them.
 */
import { formatAddress, type Address } from '../../../core/types/address.js';
import { isWildcard } from '../../../net/common/hosts.js';

/** The time between SIGTERM and SIGKILL. It is also the default of gunicorn and of Kubernetes. */
export const DEFAULT_STOP_TIMEOUT_MS = 30_000;

/** An HTTP request to the program on this machine. */
export interface HttpCheck {
  readonly type: 'http';
  readonly is_tls: boolean;
  /** Undefined for the address at which the program's first port was found. */
  readonly host: string | undefined;
  readonly port: number;
  readonly path: string;
  /** Replaces the Host header. */
  readonly host_header: string | undefined;
  /** The version of the PROXY protocol, if the program expects that on this port. */
  readonly proxy_version?: 1 | 2 | undefined;
}

export interface HealthCheckSettings {
  readonly target: HttpCheck | { readonly type: 'command'; readonly command: string };
  readonly interval_ms: number;
  readonly timeout_ms: number;
  /** The number of consecutive failures after which the program is restarted. */
  readonly failures: number;
}

/** How a node starts, checks and stops the program. */
export interface Supervision {
  readonly stop_timeout_ms: number;
  readonly pre_start?: string | undefined;
  /** Variables that the program and its commands get in addition to the node's, or in their place. */
  readonly variables?: Readonly<Record<string, string>> | undefined;
  /** Files with further variables, as for `readEnvironmentFiles`. Replication or `pre_start` may change them. */
  readonly environment_files?: readonly string[] | undefined;
  /** The user has declared that no other machine can connect to the program's own ports. */
  readonly is_port_blocked?: boolean | undefined;
  /** The address under which users reach the program. */
  readonly public_url?: string | undefined;
  readonly health?: HealthCheckSettings | undefined;
}

/**
 * Returns how clients reach the program through this node, whose member address is `own`. `front` is its first
 * proxy port. Outside HTTP mode the protocol is unknown, so `url` is only a guess, and the status shows
 * `tcp_address` instead.
 */
export function programEndpoint(
  { public_url }: Pick<Supervision, 'public_url'>,
  front: { readonly listen: Address; readonly is_http: boolean } | undefined,
  own: Address | undefined,
): { readonly url?: string | undefined; readonly tcp_address?: string } {
  if (public_url !== undefined || front === undefined) return { url: public_url };
  const host = isWildcard(front.listen) ? own?.address : front.listen.address;
  if (host === undefined) return {};
  const address = formatAddress({ address: host, port: front.listen.port });
  return { url: `http://${address}/`, ...(!front.is_http && { tcp_address: address }) };
}
