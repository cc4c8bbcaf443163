import { readFileSync } from 'node:fs';
import { DEFAULT_LISTENER_LIMITS, type ListenerLimits } from '../net/clients/client-listener.js';
import type { AgentOptions } from './options.js';

/**
 * The descriptors reserved for the node: about 30 for the runtime, journal and sockets, 16 for the
 * application, 16 for snapshot transfers, and a few per member.
 */
const OWN_DESCRIPTORS = 112;

/** Reserved in addition if the node has call targets: one connection for each concurrent call to a URL. */
const CALL_DESCRIPTORS = 64;

/** HTTP connections get one in this many of the remaining descriptors, within these bounds. */
const HTTP_SHARE = 16;
const MIN_HTTP_CONNECTIONS = 8;
const MAX_HTTP_CONNECTIONS = 1_024;

/** Unauthenticated connections and rejected clients get one in this many, within these bounds. */
const PASSING_SHARE = 8;
const MIN_PASSING = 8;
const MAX_PASSING = 96;

/** The proxy of a managed program may use this share of the available descriptors. */
const PROXY_SHARE = 3 / 4;

/**
 * Connection limits derived from the limit on open files. Running out of descriptors would stop the journal.
 */
export interface Shares {
  readonly listener: ListenerLimits;
  /** The limit on `--http` connections. Each may need a second connection to forward its request. */
  readonly http_connections: number;
  /** A warning for the operator if the connection limit is lower than configured. */
  readonly warning: string | undefined;
}

/** Returns the limit on open files. Node.js has already raised it to the hard limit. */
function descriptorLimit(): number {
  // `process.report` also has the limit, but performs a DNS lookup for every socket.
  try {
    const limit = Number(/^Max open files +(\d+)/m.exec(readFileSync('/proc/self/limits', 'latin1'))?.[1]);
    return Number.isNaN(limit) ? Infinity : limit;
  } catch {
    return Infinity;
  }
}

/**
 * Divides the descriptors so that no number of incoming connections can exhaust those that the node needs.
 */
export function shareDescriptors(
  {
    limits: wanted,
    http,
    reserved_descriptors = 0,
    calls = [],
    once_calls = [],
  }: Pick<AgentOptions, 'limits' | 'http' | 'reserved_descriptors' | 'calls' | 'once_calls'>,
  descriptors = descriptorLimit(),
): Shares {
  const limits = { ...DEFAULT_LISTENER_LIMITS, ...wanted };
  const own = OWN_DESCRIPTORS + (calls.length + once_calls.length > 0 ? CALL_DESCRIPTORS : 0);
  const capacity = Math.max(0, descriptors - own - reserved_descriptors);
  const http_connections = within(capacity / HTTP_SHARE, MIN_HTTP_CONNECTIONS, MAX_HTTP_CONNECTIONS);
  const left = capacity - (http === undefined ? 0 : 2 * http_connections);
  const passing = within(capacity / PASSING_SHARE, MIN_PASSING, MAX_PASSING);
  const max_connections = Math.max(1, Math.min(limits.max_connections, left - passing));
  const { max_strangers: max_unauthenticated = max_connections } = limits;
  return {
    listener: {
      ...limits,
      max_connections,
      max_strangers: Math.min(max_unauthenticated, Math.max(passing, left - max_connections)),
    },
    http_connections,
    warning:
      // The clients of a managed program use the proxy, which logs when it reaches its limit.
      max_connections < limits.max_connections && reserved_descriptors === 0
        ? warningFor(descriptors, max_connections, limits.max_connections)
        : undefined,
  };
}

/** Returns how many of the `wanted` proxy connections fit into the limit. Each needs two descriptors. */
export function proxyConnections(wanted: number): number {
  return within(((descriptorLimit() - OWN_DESCRIPTORS) * PROXY_SHARE) / 2, 1, wanted);
}

function within(share: number, least: number, most: number): number {
  return Math.max(least, Math.min(most, Math.floor(share)));
}

function warningFor(descriptors: number, slots: number, wanted: number): string {
  // Includes the shares for HTTP and unauthenticated connections, rounded up to a customary value.
  const enough = 1_024 * Math.ceil((1.25 * wanted + OWN_DESCRIPTORS) / 1_024);
  const allowed = slots === 1 ? '1 connection' : `${slots} connections`;
  return (
    `the limit of ${descriptors} open files allows only ${allowed} instead of ${wanted}: raise the limit to ${enough} ` +
    `before starting the node ("ulimit -n ${enough}", LimitNOFILE= for systemd, ` +
    `--ulimit nofile= for containers), or set --max-connections ${slots}`
  );
}
