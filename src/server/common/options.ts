import { isIPv4, isIPv6 } from 'node:net';
import type { Address } from '../../core/types/address.js';
import { compareAddresses, formatAddress, readAddress, sameAddress } from '../../core/types/address.js';
import { MAX_AGENTS } from '../../core/types/limits.js';
import { DEFAULT_TIMES } from '../../core/state/state.js';
import type { ClientConnection } from '../../net/clients/client-connection.js';
import type { ListenerLimits } from '../../net/clients/client-listener.js';
import type { Identity } from '../../journal/identity.js';
import { isLoopback } from '../../net/common/hosts.js';
import type { Role } from '../../keys/roles.js';
import type { Log } from '../../common/logging.js';

/** Which nodes run the application. */
export const APP_PLACES = ['all', 'leader'] as const;
export type AppPlace = (typeof APP_PLACES)[number];

/** How an agent is to run. Only `data_dir` is needed: the rest of its identity lies there. Times in milliseconds. */
export interface AgentOptions {
  /** A directory that `initialise` has made, or `paxosd init`. */
  readonly data_dir: string;
  /** Where to listen, for UDP and TCP, from now on; absent: as before, and at first as the directory was made. */
  readonly listen?: Address;
  /** The application's command, split as a shell would; none: the first ClientApp connection is the application. */
  readonly app?: string;
  /** Where the application runs: on every node, so that each is ready to lead, or on the leader; see `appPlaceOf`. */
  readonly app_on?: AppPlace;
  /** The name of the application's version, the same on each node that runs it; absent: it follows from the program's files. */
  readonly app_version?: string;
  /** What the application may call, as `NAME=COMMAND` or `NAME=URL`: tried until it is done or refused. */
  readonly calls?: readonly string[];
  /** Likewise, each begun once at most, for what must not happen twice and knows no keys. */
  readonly once_calls?: readonly string[];
  /** How much the journal grows until the next snapshot is due, at least. */
  readonly snapshot_log_bytes?: number;
  /** What addresses a name has, by number; absent: as the system says. */
  readonly lookup?: (name: string) => Promise<readonly string[]>;
  /** Where `/healthz`, `/readyz` and `/status` are served; nowhere if absent. */
  readonly http?: Address;
  /** Whether requests are taken there, too: without a key, requests of everybody who reaches it. */
  readonly http_requests?: boolean;
  /** Names under which others call that address, beside those that the node knows. */
  readonly http_names?: readonly string[];
  /** After how long without a request an HTTP connection is closed. */
  readonly http_idle_ms?: number;
  readonly heartbeat_ms?: number;
  readonly leader_timeout_ms?: number;
  readonly request_timeout_ms?: number;
  /** Whether Done is obeyed from other machines too. */
  readonly allow_remote_done?: boolean;
  /** Whether changes among the members are made for other machines than theirs, too. */
  readonly allow_remote_members?: boolean;
  /** The file that holds the cluster's key; none: the node serves everybody who reaches it. */
  readonly key?: string;
  /** With a key: as which user the application runs, if its command changes that. */
  readonly app_user?: string;
  /** With a key: PEM files with a certificate of another authority and its private key, for clients that know that one. */
  readonly tls_cert?: string;
  readonly tls_key?: string;
  /** With a key: more names by which clients reach the node, for the certificate that it makes itself. */
  readonly tls_names?: readonly string[];
  /** With a key: who may speak in plain text; absent: clients on this machine. `all`: other machines and members, too. */
  readonly plain?: 'local' | 'all';
  /** With a key: what who shows no token may do; absent: nothing. */
  readonly anonymous?: Role;
  /** With a key: whether only members and operators log values, as the log belongs to a program that they keep. */
  readonly members_write?: boolean;
  /** Without a key: that this is meant so. */
  readonly insecure?: boolean;
  readonly limits?: Partial<ListenerLimits>;
  /** Size of new journal segments, in bytes. */
  readonly segment_bytes?: number;
  /** How many bytes of memory the flight recorder may take; 0: there is none. */
  readonly record_bytes?: number;
  /** Where the agent's log lines go; nowhere if absent. */
  readonly log?: Log;
  /** Whether lines of level `debug` are wanted: following every entry costs. */
  readonly log_debug?: boolean;
  /** How far recovery is, in bytes. */
  readonly onRecovery?: (done: number, total: number) => void;
}

/** An option that can't be used; the message says which, why, and what would do. */
export class OptionError extends Error {
  override readonly name: string = 'OptionError';
}

/** The address of --http can't be had now, and perhaps later. Until 0.2.0 this was an OptionError, and programs may go by that. */
export class HttpAddressError extends OptionError {
  override readonly name = 'ListenError';
}

/** Reads `HOST:PORT`; HOST is an IPv4 address, a name, or an IPv6 address in brackets. Throws an OptionError that names `what`. */
export function parseAddress(text: string, what: string): Address {
  const [, host = '', port = ''] = /^(.*):([1-9][0-9]{0,4})$/.exec(text.trim()) ?? [];
  const address = readHost(host);
  const read = address === undefined ? undefined : readAddress(formatAddress({ address, port }));
  if (read !== undefined && Number(port) <= 65_535) return read;
  throw new OptionError(
    `${what}: "${text}" is not HOST:PORT with a port from 1 to 65535, such as 10.0.0.1:7001, db-1.example:7001 or ` +
      '[2001:db8::1]:7001',
  );
}

/** As it is written everywhere, so that the same host is the same text; undefined: it is none. */
function readHost(host: string): string | undefined {
  const [, bracketed = ''] = /^\[(.*)\]$/.exec(host) ?? [];
  if (isIPv6(bracketed) && !bracketed.includes('%'))
    return new URL(`http://[${bracketed}]`).hostname.slice(1, -1);
  // What looks like numbers and is no address is a mistake, and no name.
  if (host.includes(':') || (/^[0-9.]*$/.test(host) && !isIPv4(host))) return undefined;
  return host.toLowerCase() === 'localhost' ? '127.0.0.1' : host.toLowerCase();
}

/** All members of a cluster, sorted: the node itself and its peers. Throws an OptionError. */
export function membersFrom(self: Address, peers: readonly Address[]): Address[] {
  if (peers.some((peer) => sameAddress(peer, self))) {
    throw new OptionError(`--peers: ${formatAddress(self)} is this node itself; name the others only`);
  }
  const twice = peers.find((peer, i) => peers.slice(i + 1).some((other) => sameAddress(peer, other)));
  if (twice !== undefined) throw new OptionError(`--peers: ${formatAddress(twice)} stands there twice`);
  if (peers.length + 1 > MAX_AGENTS) {
    throw new OptionError(`--peers: a cluster has at most ${MAX_AGENTS} members, not ${peers.length + 1}`);
  }
  return [self, ...peers].sort(compareAddresses);
}

export interface Times {
  readonly heartbeat_ms: number;
  readonly leader_timeout_ms: number;
  readonly request_timeout_ms: number;
}

/**
 * Where the application runs if nobody says so: on every node that has a machine of its own. On one machine several
 * applications would share a folder, and programs that expect to be alone there may write the same files.
 */
export function appPlaceOf(self: Address, agents: readonly Address[]): AppPlace {
  const isShared = agents.some((other) => other.address === self.address && other.port !== self.port);
  return isShared || isLoopback(self) ? 'leader' : 'all';
}

/** The timers asked for, or the base text's. Throws an OptionError if a leader would time out between its beats. */
export function timesFrom(options: AgentOptions): Times {
  const heartbeat_ms = options.heartbeat_ms ?? DEFAULT_TIMES.heartbeat_ms;
  const leader_timeout_ms = options.leader_timeout_ms ?? DEFAULT_TIMES.leader_timeout_ms;
  const request_timeout_ms = options.request_timeout_ms ?? DEFAULT_TIMES.request_timeout_ms;
  for (const [name, ms] of Object.entries({ heartbeat_ms, leader_timeout_ms, request_timeout_ms })) {
    const flag = `--${name.replaceAll('_', '-')}`;
    if (!Number.isSafeInteger(ms) || ms < 1 || ms > MAX_TIME_MS) {
      throw new OptionError(`${flag}: ${ms} is not a whole number of milliseconds from 1 to ${MAX_TIME_MS}`);
    }
  }
  if (leader_timeout_ms <= heartbeat_ms) {
    throw new OptionError(
      `--leader-timeout-ms: ${leader_timeout_ms} must be more than --heartbeat-ms (${heartbeat_ms}), best twice as much, ` +
        'or every leader is given up between two heartbeats',
    );
  }
  return { heartbeat_ms, leader_timeout_ms, request_timeout_ms };
}

/** A day: anything longer is a mistake in the unit, and the platform's timers end at 24 of them. */
const MAX_TIME_MS = 24 * 3600 * 1000;

/** The sender of a command. A sender has a role if the node has a key. */
type CommandSender = Pick<ClientConnection, 'is_local'> & Partial<Pick<ClientConnection, 'role'>>;

/**
 * Whether the node obeys this sender's Done: always from this machine, and from elsewhere if that is allowed. A node with a key
 * obeys operators on any machine, and nobody else.
 */
export function acceptsDone(from: CommandSender, options: Pick<AgentOptions, 'allow_remote_done'>): boolean {
  if (from.role !== undefined) return from.role === 'operate';
  return from.is_local || options.allow_remote_done === true;
}

/**
 * Whether the node obeys this sender's change of the members: always from a member's machine, as the command follows the leader
 * from one to the other, and from elsewhere if that is allowed. A node with a key obeys operators only. `members`: where they
 * were found, by number.
 */
export function acceptsMemberChange(
  from: CommandSender & Pick<ClientConnection, 'remote'>,
  members: readonly string[],
  options: Pick<AgentOptions, 'allow_remote_members'>,
): boolean {
  if (from.role !== undefined) return from.role === 'operate';
  const isMember = members.includes(readAddress(from.remote)?.address ?? '');
  return from.is_local || options.allow_remote_members === true || isMember;
}

/** The longest name of a version: it goes with each greeting. */
const MAX_VERSION_LENGTH = 64;

/** Reads the name that an application's version is given by hand. Throws an OptionError. */
export function parseAppVersion(text: string): string {
  const fault =
    text === ''
      ? 'the text is empty'
      : text.length > MAX_VERSION_LENGTH
        ? `the text has ${text.length} characters, and ${MAX_VERSION_LENGTH} are the most`
        : /[\p{C}\p{Z}]/u.test(text)
          ? `${JSON.stringify(text)} holds a blank or a control character`
          : undefined;
  if (fault === undefined) return text;
  throw new OptionError(`--app-version: ${fault}; write a name such as 2.4.1 or 3f2a91c0`);
}

/** On which nodes its application runs. */
export function appPlace({ self, agents }: Identity, { app_on }: AgentOptions): AppPlace {
  return app_on ?? appPlaceOf(self, agents);
}
