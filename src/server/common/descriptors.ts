import { readFileSync } from 'node:fs';
import { DEFAULT_LISTENER_LIMITS, type ListenerLimits } from '../../net/clients/client-listener.js';
import type { AgentOptions } from './options.js';

/**
 * Descriptors that a node takes for itself: some 30 for the program, its journal and its sockets, 16 for the application, 16
 * for snapshots that it lends, and a few for each other member.
 */
const OWN_DESCRIPTORS = 112;

/** Of those that are left, one of so many is for the connections that come over HTTP, within these bounds. */
const HTTP_SHARE = 16;
const MIN_HTTP_CONNECTIONS = 8;
const MAX_HTTP_CONNECTIONS = 1_024;

/** One of so many is for connections that have no place, within these bounds: strangers, and clients that are turned away. */
const PASSING_SHARE = 8;
const MIN_PASSING = 8;
const MAX_PASSING = 96;

/** The proxy of a managed program may use this share of the available descriptors. */
const PROXY_SHARE = 3 / 4;

/** How the connections of a node share the files that it may have open: without a descriptor its journal can't go on. */
export interface Shares {
  readonly listener: ListenerLimits;
  /** Connections to the address of `--http`. Each may need another one, by which its request is passed on. */
  readonly http_connections: number;
  /** What to tell the operator, if fewer clients find a place than was said. */
  readonly warning: string | undefined;
}

/** How many files the system lets this process have open at a time. Node has raised the limit as far as it may. */
function descriptorLimit(): number {
  // The platform's own report would tell it too, after it has asked a name server for every socket.
  try {
    const limit = Number(/^Max open files +(\d+)/m.exec(readFileSync('/proc/self/limits', 'latin1'))?.[1]);
    return Number.isNaN(limit) ? Infinity : limit;
  } catch {
    return Infinity;
  }
}

/** Shares them out: no stranger, however many connections it makes, may take what the node needs itself. */
export function shareDescriptors(
  {
    limits: wanted,
    http,
    reserved_descriptors = 0,
  }: Pick<AgentOptions, 'limits' | 'http' | 'reserved_descriptors'>,
  descriptors = descriptorLimit(),
): Shares {
  const limits = { ...DEFAULT_LISTENER_LIMITS, ...wanted };
  const room = Math.max(0, descriptors - OWN_DESCRIPTORS - reserved_descriptors);
  const http_connections = within(room / HTTP_SHARE, MIN_HTTP_CONNECTIONS, MAX_HTTP_CONNECTIONS);
  const left = room - (http === undefined ? 0 : 2 * http_connections);
  const passing = within(room / PASSING_SHARE, MIN_PASSING, MAX_PASSING);
  const max_connections = Math.max(1, Math.min(limits.max_connections, left - passing));
  const { max_strangers = max_connections } = limits;
  return {
    listener: {
      ...limits,
      max_connections,
      max_strangers: Math.min(max_strangers, Math.max(passing, left - max_connections)),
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
export function proxyConnections(wanted: number, descriptors = descriptorLimit()): number {
  return within(((descriptors - OWN_DESCRIPTORS) * PROXY_SHARE) / 2, 1, wanted);
}

function within(share: number, least: number, most: number): number {
  return Math.max(least, Math.min(most, Math.floor(share)));
}

function warningFor(descriptors: number, places: number, wanted: number): string {
  // With its share for HTTP and for strangers, and rounded up to what people set.
  const enough = 1_024 * Math.ceil((1.25 * wanted + OWN_DESCRIPTORS) / 1_024);
  const who = places === 1 ? 'one connection finds' : `${places} connections find`;
  return (
    `this node may have ${descriptors} files open, so that only ${who} a place, and not ${wanted}: raise the limit to ${enough} ` +
    `before it starts ("ulimit -n ${enough}", LimitNOFILE= for systemd, --ulimit nofile= for containers), or say --max-connections ${places}`
  );
}
