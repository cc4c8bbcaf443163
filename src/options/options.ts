import { isIPv4, isIPv6 } from 'node:net';
import {
  type Address,
  compareAddresses,
  formatAddress,
  readAddress,
  sameAddress,
} from '../core/types/address.js';
import { MAX_AGENTS } from '../core/types/limits.js';
import { DEFAULT_TIMES } from '../core/state/state.js';
import type { ClientConnection } from '../net/clients/client-connection.js';
import type { ListenerLimits } from '../net/clients/client-listener.js';
import type { Identity } from '../journal/identity.js';
import { isLoopback } from '../net/common/hosts.js';
import type { Role } from '../keys/roles.js';
import type { BackupOptions } from './backup-options.js';
import type { Log } from '../common/logging.js';

/** Which nodes run the application. */
export const APP_PLACEMENTS = ['all', 'leader'] as const;
export type AppPlace = (typeof APP_PLACEMENTS)[number];

/** Enough for a JVM with a framework on a fraction of a core, or for a database's crash recovery. */
export const DEFAULT_START_TIMEOUT_MS = 120_000;

/**
 * Options for `createAgent`. Only `data_dir` is required; the node's identity is stored there. Times are in
 * milliseconds.
 */
export interface AgentOptions {
  /** A directory created by `initialise` or `paxosd init`. */
  readonly data_dir: string;
  /** The UDP and TCP listen address, which is stored for later starts. Default: the stored address. */
  readonly listen?: Address;
  /**
   * The application's command line, split like a shell command. If absent, the first ClientApp connection is
   * the application.
   */
  readonly app?: string;
  /**
   * Whether the application runs on all nodes, so that each is ready to lead, or only on the leader. Default:
   * see `appPlaceOf`.
   */
  readonly app_on?: AppPlace;
  /**
   * The application's version, which must match on all nodes that run it. Default: a digest of the program's
   * files.
   */
  readonly app_version?: string;
  /** Confirms that the database of an application without snapshots contains only entries of this log. */
  readonly app_adopt?: boolean;
  /**
   * Respond to each request with its value while no application is connected. By default, requests wait once the
   * cluster has had an application.
   */
  readonly echo?: boolean;
  /**
   * Targets of outbound calls, as `NAME=COMMAND` or `NAME=URL`. A call is retried until it succeeds or is
   * refused.
   */
  readonly calls?: readonly string[];
  /**
   * Like `calls`, but each call is started at most once. Use this for targets that do not support idempotency
   * keys.
   */
  readonly once_calls?: readonly string[];
  /** Size of the pending alarms and calls at which the leader refuses new writes. Default: 64 MiB. */
  readonly max_pending_bytes?: number;
  /**
   * The S3 URL of the bucket that lets one of two voters continue alone; `true` selects the bucket of the
   * backup.
   */
  readonly tiebreaker?: string | true;
  /** How long a failed voter must stay reachable before it votes again. Default: 25 leader timeouts. */
  readonly readmit_ms?: number;
  /** Refuse writes until a cluster that was created with one voter has had a second. */
  readonly awaits_voter?: boolean;
  /** Vote and store the log, but run no application and never lead. */
  readonly witness?: boolean;
  /** Continuous backup to S3 or a directory. All nodes need the same settings. */
  readonly backup?: BackupOptions | undefined;
  /** While this node is the only voter, respond only after the backup has received the write. Default: true. */
  readonly backup_sync?: boolean;
  /** Run without `backup` although this node has had one. */
  readonly backup_off?: boolean;
  /** Minimum journal growth between snapshots, in bytes. */
  readonly snapshot_log_bytes?: number;
  /** Resolves a host name to IP addresses. Default: the system resolver. */
  readonly lookup?: (name: string) => Promise<readonly string[]>;
  /** The address for `/healthz`, `/readyz` and `/status`. If absent, HTTP is disabled. */
  readonly http?: Address;
  /** Also accept client requests over HTTP. Without a key, they are not authenticated. */
  readonly http_requests?: boolean;
  /** Additional host names under which the HTTP address is reached. */
  readonly http_names?: readonly string[];
  /** Idle timeout of HTTP connections. */
  readonly http_idle_ms?: number;
  readonly heartbeat_ms?: number;
  readonly leader_timeout_ms?: number;
  readonly request_timeout_ms?: number;
  /** Time for which a step of the application, such as its start or a save, may make no progress. */
  readonly start_timeout_ms?: number;
  /** Accept Done from other machines. */
  readonly allow_remote_done?: boolean;
  /** Accept membership changes from machines that are not members. */
  readonly allow_remote_members?: boolean;
  /** Path of the cluster key file. If absent, the node does not authenticate clients or peers. */
  readonly key?: string;
  /** The user as which the application runs, if its command switches users, or `any`. Requires `key`. */
  readonly app_user?: string;
  /**
   * PEM files with a custom certificate and its private key, for clients that trust another CA. Requires
   * `key`.
   */
  readonly tls_cert?: string;
  readonly tls_key?: string;
  /** Additional host names for the certificate that the node generates. Requires `key`. */
  readonly tls_names?: readonly string[];
  /**
   * Which connections may be unencrypted: `local` clients (the default), or `all` clients and members.
   * Requires `key`.
   */
  readonly plain?: 'local' | 'all';
  /** The role of clients without a token. Default: no access. Requires `key`. */
  readonly anonymous?: Role;
  /**
   * Allow only members and operators to write, because the log belongs to a managed program. Requires `key`.
   */
  readonly members_write?: boolean;
  /**
   * File descriptors that the host program needs for itself. The node lowers its own connection limits to
   * leave them free.
   */
  readonly reserved_descriptors?: number;
  /** Allow a node without a key to listen on addresses that other machines can reach. */
  readonly insecure?: boolean;
  readonly limits?: Partial<ListenerLimits>;
  /** Size of new journal segments, in bytes. */
  readonly segment_bytes?: number;
  /** Total length of the committed values that are cached in memory. Default: 16 Mi characters. */
  readonly retained_length?: number;
  /** Memory limit of the flight recorder, in bytes; 0 disables it. */
  readonly record_bytes?: number;
  /** The command-line flags that a new member should copy, for the response to `add` and `replace`. */
  readonly start_flags?: readonly string[] | undefined;
  /** Receives the agent's log lines. Default: they are discarded. */
  readonly log?: Log;
  /** Produce `debug` log lines, which adds overhead to every entry. */
  readonly log_debug?: boolean;
  /** Reports the progress of journal recovery, in bytes. */
  readonly onRecovery?: (done: number, total: number) => void;
}

/** An invalid option. The message names the option, the problem and the remedy. */
export class OptionError extends Error {
  override readonly name: string = 'OptionError';
}

/**
 * Parses `HOST:PORT`, where HOST is an IPv4 address, a host name or an IPv6 address in brackets. Throws an
 * OptionError prefixed with `what`.
 */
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

/** Returns the canonical spelling of a host, so that hosts compare as strings; undefined if it is invalid. */
function readHost(host: string): string | undefined {
  const [, bracketed = ''] = /^\[(.*)\]$/.exec(host) ?? [];
  if (isIPv6(bracketed) && !bracketed.includes('%')) {
    return new URL(`http://[${bracketed}]`).hostname.slice(1, -1);
  }
  // Digits and dots that are not a valid IPv4 address are a typo, not a host name.
  if (host.includes(':') || (/^[0-9.]*$/.test(host) && !isIPv4(host))) return undefined;
  return host.toLowerCase() === 'localhost' ? '127.0.0.1' : host.toLowerCase();
}

/** Returns the sorted member list of a node and its peers. Throws an OptionError. */
export function membersFrom(self: Address, peers: readonly Address[]): Address[] {
  if (peers.some((peer) => sameAddress(peer, self))) {
    throw new OptionError(`--peers: ${formatAddress(self)} is this node itself; list only the other nodes`);
  }
  const twice = peers.find((peer, i) => peers.slice(i + 1).some((other) => sameAddress(peer, other)));
  if (twice !== undefined) throw new OptionError(`--peers: ${formatAddress(twice)} is listed twice`);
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
 * Returns the default for `app_on`: `all` if the node has its own machine, otherwise `leader`. Applications
 * on one machine would share a working directory and could overwrite each other's files.
 */
export function appPlaceOf(self: Address, agents: readonly Address[]): AppPlace {
  const is_shared = agents.some((other) => other.address === self.address && other.port !== self.port);
  return is_shared || isLoopback(self) ? 'leader' : 'all';
}

/**
 * Returns the configured timeouts, with the defaults of the original specification. Throws an OptionError if
 * one is out of range or the leader timeout does not exceed the heartbeat interval.
 */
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
      `--leader-timeout-ms: ${leader_timeout_ms} must be more than --heartbeat-ms (${heartbeat_ms}), ` +
        'ideally twice as much; otherwise every leader times out between two heartbeats',
    );
  }
  return { heartbeat_ms, leader_timeout_ms, request_timeout_ms };
}

/** One day. A longer value is probably in the wrong unit, and Node.js timers overflow after 24 days. */
const MAX_TIME_MS = 24 * 3600 * 1000;

/** The sender of a command. `role` is set only if the node has a key. */
type CommandSender = Pick<ClientConnection, 'is_local'> & Partial<Pick<ClientConnection, 'role'>>;

/**
 * Whether the sender may stop the node with Done. With a key, only operators may, from any machine. Without a
 * key, local senders may, and remote ones with `allow_remote_done`.
 */
export function acceptsDone(from: CommandSender, options: Pick<AgentOptions, 'allow_remote_done'>): boolean {
  if (from.role !== undefined) return from.role === 'operate';
  return from.is_local || options.allow_remote_done === true;
}

/**
 * Whether the sender may change the membership. With a key, only operators may. Without a key, any member's
 * machine may, because the command follows redirects to the leader; other machines need
 * `allow_remote_members`. `members` contains the members' IP addresses.
 */
export function acceptsMemberChange(
  from: CommandSender & Pick<ClientConnection, 'remote'>,
  members: readonly string[],
  options: Pick<AgentOptions, 'allow_remote_members'>,
): boolean {
  if (from.role !== undefined) return from.role === 'operate';
  const is_member = members.includes(readAddress(from.remote)?.address ?? '');
  return from.is_local || options.allow_remote_members === true || is_member;
}

/** Limited because the version is included in every greeting. */
const MAX_VERSION_LENGTH = 64;

/** Validates the value of `--app-version`. Throws an OptionError. */
export function parseAppVersion(text: string): string {
  const fault =
    text === ''
      ? 'the value is empty'
      : text.length > MAX_VERSION_LENGTH
        ? `the value has ${text.length} characters, and the maximum is ${MAX_VERSION_LENGTH}`
        : /[\p{C}\p{Z}]/u.test(text)
          ? `${JSON.stringify(text)} contains whitespace or a control character`
          : undefined;
  if (fault === undefined) return text;
  throw new OptionError(`--app-version: ${fault}; use a name such as 2.4.1 or 3f2a91c0`);
}

/** Returns the effective value of `app_on`. */
export function appPlace({ self, agents }: Identity, { app_on }: AgentOptions): AppPlace {
  return app_on ?? appPlaceOf(self, agents);
}
