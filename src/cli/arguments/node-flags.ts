import { Option, type Command } from 'commander';
import type { AgentOptions, ListenerLimits } from '../../index.js';
import { ROLES } from '../../keys/roles.js';
import { DEFAULT_LISTENER_LIMITS } from '../../net/clients/listener-options.js';
import { CALL, CALL_ONCE, readCall } from '../../app/calls/programs.js';
import { APP_PLACEMENTS, DEFAULT_START_TIMEOUT_MS, parseAppVersion } from '../../options/options.js';
import { wholeNumber } from './values.js';

/**
 * Parsed flags shared by `start` and `cluster`. Only those that are read by name are declared; see
 * `NODE_FLAGS`.
 */
export interface NodeFlags {
  readonly app?: string;
  readonly call?: readonly string[];
  readonly callOnce?: readonly string[];
  readonly key?: string;
  readonly recordBytes?: number;
  readonly startTimeoutMs?: number;
}

/** The library options and limits that a flag can set. */
type Settings = Required<Omit<AgentOptions, 'data_dir' | 'limits'> & ListenerLimits>;

interface NodeFlag<Value> {
  readonly help: string;
  /** Placeholder for the value in the help. Absent for a boolean flag. */
  readonly value?: string;
  readonly choices?: readonly Value[];
  readonly parse?: (text: string) => Value;
  /** Each occurrence appends to a list. `check` validates one occurrence and throws an OptionError. */
  readonly is_repeated?: boolean;
  readonly check?: (text: string) => void;
  /** Overrides the flag name that is derived from the setting. */
  readonly name?: string;
}

export const KEY_VARIABLE = 'PAXOSD_KEY_FILE';

/** One day. Node.js timers overflow after 24 days. */
const MAX_TIME_MS = 24 * 3600 * 1000;

/** Eleven days, for a user who wants no limit. */
const MAX_START_TIMEOUT_MS = 999_999_999;

/** Above any realistic file descriptor limit. */
const MAX_CONNECTIONS = 1_000_000;

/** Short messages need 1 KiB. A value above 1 GiB is probably given in the wrong unit. */
const MIN_BYTES = 1024;
const MAX_BYTES = 2 ** 30;

/** Replaying a terabyte of log takes hours. */
const MAX_SNAPSHOT_LOG_BYTES = 2 ** 40;

/** The shared flags in help order, keyed by setting: `--http-idle-ms` sets `http_idle_ms`. */
const NODE_FLAGS: { readonly [Name in keyof Settings]?: NodeFlag<Settings[Name]> } = {
  app: {
    value: '<command>',
    help:
      'application command, split into words as by a shell, such as kvapp, ./kvapp or "python3 kvapp.py"; ' +
      'if omitted, the first ClientApp connection is the application',
  },
  app_on: {
    value: '<nodes>',
    choices: APP_PLACEMENTS,
    help:
      'nodes that run the application: all, for fast failover, or only the leader (default: ' +
      'all; leader if the cluster is on one machine)',
  },
  app_version: {
    value: '<text>',
    help: "application version label, identical on all nodes that run the same program (default: a checksum of the program's files)",
    parse: parseAppVersion,
  },
  calls: {
    value: '<name=command>',
    help:
      'target for outbound calls: a command that reads the value from standard input, or a URL with the flags of "paxosd post"; ' +
      'may be repeated',
    is_repeated: true,
    check: (text) => readCall(text, CALL),
  },
  once_calls: {
    name: 'call-once',
    value: '<name=command>',
    help: 'like --call, but at most once: if a node fails during the call, the outcome is "unknown"; may be repeated',
    is_repeated: true,
    check: (text) => readCall(text, CALL_ONCE),
  },
  heartbeat_ms: time('leader heartbeat interval (default: 200)'),
  leader_timeout_ms: time('time without a message from the leader before an election starts (default: 400)'),
  request_timeout_ms: time(
    'time after which a pending request fails with an unknown outcome (default: 5000)',
  ),
  start_timeout_ms: number(
    [1, MAX_START_TIMEOUT_MS],
    'time for a program to become ready or write to its database before failover, or for an application to ' +
      `make progress in any step before it is restarted (default: ${DEFAULT_START_TIMEOUT_MS})`,
  ),
  max_connections: number(
    [1, MAX_CONNECTIONS],
    'maximum client and application connections, including slots reserved for peers (default: 2048)',
  ),
  idle_ms: time('idle timeout for connections with no pending requests (default: 300000)'),
  http_idle_ms: time(
    'idle timeout for HTTP connections; set it above that of any load balancer (default: 620000)',
  ),
  max_line_bytes: number([MIN_BYTES, MAX_BYTES], 'maximum size of a client message (default: 1310720)'),
  max_buffered_bytes: number(
    [MIN_BYTES, MAX_BYTES],
    'maximum output buffered for a slow reader before it is disconnected (default: 142606336)',
  ),
  max_pending_bytes: number(
    [MIN_BYTES, 4 * MAX_BYTES],
    'size of the pending alarms and calls at which new writes are refused (default: 268435456)',
  ),
  segment_bytes: number([MIN_BYTES, MAX_BYTES], 'size of new journal segments (default: 16777216)'),
  snapshot_log_bytes: number(
    [MIN_BYTES, MAX_SNAPSHOT_LOG_BYTES],
    'log growth that triggers a snapshot, if the application supports snapshots (default: 67108864)',
  ),
  record_bytes: number(
    [0, MAX_BYTES],
    'memory for the flight recorder (see "paxosd record"); 0 disables it, as on a witness. With --keep it is ' +
      '4194304 unless given (default: 16777216)',
  ),
  http_names: names('additional host name accepted in HTTP requests, such as that of a load balancer'),
  key: { value: '<file>', help: 'cluster key file; see "paxosd key"' },
  app_user: {
    value: '<user>',
    help: 'user that the application runs as, if its command switches users; requires --key',
  },
  tls_cert: {
    value: '<file>',
    help: 'TLS certificate from your own CA, for clients that trust that CA; requires --key',
  },
  tls_key: { value: '<file>', help: 'private key for --tls-cert' },
  tls_names: names('additional host name for the certificate that the node generates; requires --key'),
  plain: {
    value: '<who>',
    choices: ['local', 'all'],
    help: 'clients that may connect without TLS: local ones, or all while migrating to a key; requires --key (default: local)',
  },
  anonymous: {
    value: '<role>',
    choices: ROLES,
    help: 'role of clients without a token; requires --key (default: no access)',
  },
  insecure: { help: 'suppress the warning about running without a cluster key' },
  allow_remote_done: { help: 'accept Done messages ("paxosd done") from other machines' },
  allow_remote_members: {
    help: 'accept add, remove, replace, move, transfer-leader, move-program, drill, rewrite and skip from machines that are not members',
  },
};

function number([min, max]: readonly [number, number], help: string): NodeFlag<number> {
  return { value: '<n>', help, parse: wholeNumber(min, max) };
}

function time(help: string): NodeFlag<number> {
  return { ...number([1, MAX_TIME_MS], help), value: '<ms>' };
}

function names(help: string): NodeFlag<readonly string[]> {
  return { value: '<name>', help: `${help}; may be repeated`, is_repeated: true };
}

const OPTIONS = Object.entries(NODE_FLAGS).map(([sets, flag]) => ({ sets, option: optionOf(sets, flag) }));

function optionOf(sets: string, flag: NodeFlag<unknown>): Option {
  const { value = '', help, choices, parse, is_repeated, check } = flag;
  // Repeatable flags are singular: --http-name appends to http_names.
  const name = flag.name ?? (is_repeated ? sets.slice(0, -1) : sets).replaceAll('_', '-');
  const option = new Option(`--${name} ${value}`.trimEnd(), help);
  if (choices !== undefined) option.choices(choices.map(String));
  if (parse !== undefined) option.argParser(parse);
  if (is_repeated) {
    option.argParser((text, before?: readonly string[]) => {
      check?.(text);
      return [...(before ?? []), text];
    });
  }
  return name === 'key' ? option.env(KEY_VARIABLE) : option;
}

/** Adds the shared flags. Each value is validated here; `checkOptions` validates their combination. */
export function addNodeFlags(command: Command): Command {
  for (const { option } of OPTIONS) command.addOption(option);
  return command;
}

/** Adds the flags of commands that create a data directory. */
export function addDirectoryFlags(command: Command): Command {
  const key = new Option('--key <file>', 'cluster key file that the node will be started with');
  return command
    .requiredOption('--data-dir <dir>', 'data directory to create; must be empty or absent')
    .addOption(key.env(KEY_VARIABLE))
    .option('--insecure', 'suppress the warning about running without a cluster key');
}

/** Returns the shared flags that are set, with their values. */
function given(flags: NodeFlags): { sets: string; flag: string; value: unknown }[] {
  const values = new Map<string, unknown>(Object.entries(flags));
  return OPTIONS.map(({ sets, option }) => {
    return { sets, flag: option.long ?? '', value: values.get(option.attributeName()) };
  }).filter(({ value }) => value !== undefined);
}

/** Converts the shared flags to library options. */
export function agentOptionsFrom(flags: NodeFlags): Omit<AgentOptions, 'data_dir'> {
  const settings = given(flags).map(({ sets, value }) => [sets, value] as const);
  const isLimit = ([name]: readonly [string, unknown]): boolean => name in DEFAULT_LISTENER_LIMITS;
  return {
    ...Object.fromEntries(settings.filter((setting) => !isLimit(setting))),
    limits: Object.fromEntries(settings.filter(isLimit)),
  };
}

/** Converts the shared flags that are set back to command-line arguments. */
export function nodeArguments(flags: NodeFlags): string[] {
  return given(flags).flatMap(({ flag, value }) => {
    if (value === true) return [flag];
    return (Array.isArray(value) ? value : [value]).flatMap((each) => [flag, String(each)]);
  });
}
