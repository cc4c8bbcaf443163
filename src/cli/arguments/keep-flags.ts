import { resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Command } from 'commander';
import type { Log } from '../../common/logging.js';
import { formatAddress, OptionError, parseAddress, type AgentOptions } from '../../index.js';
import { unsupportedPlatform } from '../../journal/native-lock.js';
import { unescapePattern, whyInvalidPatterns } from '../../keep/program/paths/ignore-flag.js';
import { removeFence } from '../../keep/legacy/fence.js';
import { LOOPBACK_HOSTS } from '../../keep/program/health/port-owner.js';
import { classifyKeepPaths } from '../../keep/program/paths/keep-paths.js';
import { ProgramManager, type ProxyPorts } from '../../keep/program-manager.js';
import type { Supervision } from '../../keep/program/process/supervision.js';
import { isWildcard } from '../../net/common/hosts.js';
import { joinWords } from '../../process/shell-words.js';
import type { NodeFlags } from './node-flags.js';
import {
  addProxyFlags,
  checkProxyFlags,
  proxyArguments,
  proxySettings,
  type ProxyFlags,
} from './proxy-flags.js';
import {
  addSupervisionFlags,
  checkSupervisionFlags,
  supervisionArguments,
  supervisionFrom,
  type SupervisionFlags,
} from './supervision-flags.js';
import { hasReplicated } from '../../keep/databases/node/database-names.js';
import { resolveLinks } from '../../keep/sqlite/paths.js';
import { proxyConnections } from '../../options/descriptors.js';
import { DEFAULT_START_TIMEOUT_MS } from '../../options/options.js';
import { joinsLocalCluster } from './local-cluster.js';
import { DEFAULT_GRACE_MS } from '../../keep/primary/primary-monitor.js';
import { readRunEnvironment } from './run-environment.js';
import { wholeNumber } from './values.js';

/**
 * The entry cache and the flight recorder are smaller than for an application, because a program has only one
 * changeset in flight. Each still holds the largest chunk.
 */
const RETAINED_LENGTH = 1024 * 1024;
const RECORD_BYTES = 4 * 1024 * 1024;

/** The flags that replicate an unmodified program. */
export interface KeepFlags extends ProxyFlags, SupervisionFlags {
  readonly keep?: readonly string[];
  readonly run?: string;
  readonly runEnvironment?: string;
  readonly front?: readonly ProxyPorts[];
  readonly frontMaxConnections?: number;
  readonly lastResort?: true;
  readonly keepRenamed?: true;
  readonly keepAdopt?: true;
  readonly keepIgnore?: readonly string[];
}

/**
 * The version of the replication log format. Nodes with different versions would apply the log differently.
 */
const REPLICA_VERSION = 'kept-1';

/** Ten minutes. A longer value is probably in the wrong unit. */
const MAX_GRACE_MS = 600_000;

const MAX_PORT = 65_535;

const DEFAULT_PROXY_CONNECTIONS = 10_000;

export function addKeepFlags(command: Command): Command {
  command
    .option(
      '--run <command>',
      'program to run on the primary and restart on another node at failover; requires --keep and --front',
    )
    .option(
      '--keep <path>',
      'data directory of the program to replicate, or one of its SQLite databases; repeatable, in the same order on all nodes',
      (path: string, before?: readonly string[]) => addPath(before ?? [], path),
    )
    .option(
      '--front <host:port=port>',
      "proxy listen address and the program's local port; repeatable",
      (text: string, before?: readonly ProxyPorts[]) => [...(before ?? []), readFront(text)],
    )
    .option(
      '--front-max-connections <count>',
      `limit on proxy connections to this node, if the limit on open files allows it (default: ${DEFAULT_PROXY_CONNECTIONS})`,
      positiveInteger('--front-max-connections'),
    )
    .option(
      '--failover-grace-ms <ms>',
      'time for which a silent or isolated primary may stall before another node starts ' +
        `the program (default: ${DEFAULT_GRACE_MS}, or the leader timeout if that is longer)`,
      wholeNumber(1, MAX_GRACE_MS),
    )
    .option(
      '--keep-ignore <pattern>',
      'files that need not be replicated, such as a cache: ' +
        'one pattern with the wildcards *, ** and ? (no ! or [...]), or with --keep FILE a path; repeatable',
      (file: string, before?: readonly string[]) => [...(before ?? []), file],
    )
    .option(
      '--keep-adopt',
      "replicate this node's directory if several nodes have files at the first start, if an earlier cluster has left it, or after an upgrade from 0.4.0",
    )
    .option('--keep-renamed', 'accept --keep paths that differ from those this node has used before');
  return addSupervisionFlags(addProxyFlags(command));
}

function positiveInteger(flag: string): (text: string) => number {
  return (text) => {
    if (!/^[1-9]\d{0,8}$/.test(text)) throw new OptionError(`${flag}: "${text}" is not a positive integer`);
    return Number(text);
  };
}

function addPath(before: readonly string[], file: string): readonly string[] {
  if (before.some((one) => resolveLinks(one) === resolveLinks(file))) {
    throw new OptionError(`--keep: ${file} is listed twice`);
  }
  return [...before, file];
}

/** Parses a value such as `0.0.0.0:8090=8000`. The host defaults to the loopback address. */
function readFront(text: string): ProxyPorts {
  const [, outer = '', port = ''] = /^(.*)=([1-9][0-9]{0,4})$/.exec(text) ?? [];
  if (Number(port) < 1 || Number(port) > MAX_PORT) {
    throw new OptionError(`--front: "${text}" is not HOST:PORT=PORT, such as 0.0.0.0:8090=8000`);
  }
  const listen = parseAddress(/^\d+$/.test(outer) ? `127.0.0.1:${outer}` : outer, '--front');
  // The program needs its port on a loopback address, which a wildcard includes.
  const takes_loopback = isWildcard(listen) || ['localhost', ...LOOPBACK_HOSTS].includes(listen.address);
  if (listen.port === port && takes_loopback) {
    throw new OptionError(
      `--front: ${text} uses port ${port} twice on the loopback address. For clients to keep that port, move the ` +
        `program to another one, or give the proxy this machine's address, as in 10.0.0.1:${port}=${port}`,
    );
  }
  return { listen, port: Number(port) };
}

/** Rejects incomplete or conflicting flags. */
export function checkKeepFlags(
  flags: KeepFlags & Pick<NodeFlags, 'app' | 'call' | 'callOnce'> & { readonly httpRequests?: true },
): void {
  checkProxyFlags(flags);
  const { keep, run, front, app, call, callOnce, httpRequests } = flags;
  checkSupervisionFlags(flags);
  const given = { '--run': run, '--keep': keep, '--front': front };
  const missing = Object.entries(given)
    .filter(([, value]) => value === undefined)
    .map(([flag]) => flag);
  if (missing.length === 3) {
    if (flags.runEnvironment !== undefined) {
      throw new OptionError('--run-environment: has no effect without --run');
    }
    if (flags.failoverGraceMs === undefined && flags.lastResort === undefined) return;
    const flag = flags.lastResort ? '--last-resort' : '--failover-grace-ms';
    throw new OptionError(`${flag}: has no effect without --run, --keep and --front`);
  }
  if (missing.length > 0) {
    throw new OptionError(
      `${missing.join(' and ')}: missing; replicating a program requires --run, --keep and --front`,
    );
  }
  if (process.platform !== 'linux') {
    throw unsupportedPlatform(
      "--keep: finding a program's writes requires the inotify, file leases and /proc of Linux",
    );
  }
  const { databases, directory } = classifyKeepPaths(keep ?? []);
  const invalid = directory && whyInvalidPatterns(flags.keepIgnore ?? [], !databases.includes(directory));
  if (invalid) throw new OptionError(invalid);
  const others = { '--app': app, '--http-requests': httpRequests, '--call': call, '--call-once': callOnce };
  const [other] = Object.entries(others).find(([, value]) => value !== undefined) ?? [];
  if (other !== undefined) {
    throw new OptionError(`${other}: cannot be combined with --run "${run}"; use a separate cluster`);
  }
}

/** Returns the options that run the replica process as the node's application. */
export function replicaOptions(flags: KeepFlags & NodeFlags, data_dir: string): Partial<AgentOptions> {
  if (flags.keep === undefined) {
    if (!hasReplicated(replicaDirectory(data_dir))) return {};
    throw new OptionError(
      `${data_dir} belongs to a node that replicates a program. Start it with --run, --keep and --front, as before`,
    );
  }
  return {
    app: `${replicaCommand()} ${joinWords([replicaDirectory(data_dir)])}`,
    app_on: 'all',
    app_version: REPLICA_VERSION,
    members_write: true,
    retained_length: RETAINED_LENGTH,
    record_bytes: flags.recordBytes ?? RECORD_BYTES,
    reserved_descriptors: 2 * maxConnections(flags),
  };
}

/** The command of the replica process, without its directory. */
export function replicaCommand(): string {
  return joinWords([process.execPath, fileURLToPath(import.meta.resolve('#replica'))]);
}

function maxConnections({ frontMaxConnections = DEFAULT_PROXY_CONNECTIONS }: KeepFlags): number {
  return proxyConnections(frontMaxConnections);
}

export function replicaDirectory(data_dir: string): string {
  return resolve(data_dir, 'kept');
}

/** Reads the file of `--run-environment`, so it fails if this machine lacks that. */
export function programSupervision(flags: KeepFlags): Supervision {
  const { runEnvironment: path } = flags;
  const variables = path === undefined ? undefined : readRunEnvironment(path);
  return { ...supervisionFrom(flags, proxySettings(flags).modes), variables };
}

/**
 * `own_directories` are those that the node writes besides `data_dir`, and must not report as unreplicated
 * data.
 */
export function programManagerFrom(
  flags: KeepFlags & Pick<NodeFlags, 'startTimeoutMs'> & { readonly keepShared?: true },
  data_dir: string,
  own_directories: readonly string[],
  log: Log,
): ProgramManager | undefined {
  const { keep, run, front, startTimeoutMs = DEFAULT_START_TIMEOUT_MS } = flags;
  if (keep === undefined || run === undefined || front === undefined) return undefined;
  for (const path of keep) removeFence(resolveLinks(path));
  const { databases, directory } = classifyKeepPaths(keep);
  const patterns = flags.keepIgnore ?? [];
  const is_shared =
    flags.keepShared === true ||
    (directory !== undefined && joinsLocalCluster(resolveLinks(directory), resolveLinks(data_dir)));
  return new ProgramManager({
    replica_dir: replicaDirectory(data_dir),
    files: databases.map((file) => resolve(file)),
    names: databases,
    directory:
      directory === undefined
        ? undefined
        : { path: resolve(directory), patterns, has_adopt_flag: flags.keepAdopt === true },
    ignored: [...new Set([...patterns, ...patterns.map(unescapePattern), ...own_directories])].map((file) =>
      resolve(file),
    ),
    run,
    fronts: front,
    is_renamed: flags.keepRenamed === true,
    is_shared,
    max_connections: maxConnections(flags),
    proxy: proxySettings(flags),
    start_timeout_ms: startTimeoutMs,
    grace_ms: flags.failoverGraceMs,
    is_last_resort: flags.lastResort === true,
    supervision: programSupervision(flags),
    data_dir,
    log,
  });
}

/**
 * Returns the flags for one node of a single-machine cluster. The nodes share the paths, but not the proxy
 * ports.
 */
export function keepArguments(flags: KeepFlags, node: number): string[] {
  const { keep, run, front = [] } = flags;
  if (keep === undefined || run === undefined) return [];
  const optional = [
    ...proxyArguments(flags),
    ...supervisionArguments(flags),
    ...(flags.keepIgnore ?? []).flatMap((file) => ['--keep-ignore', file]),
    ...(flags.frontMaxConnections === undefined
      ? []
      : ['--front-max-connections', String(flags.frontMaxConnections)]),
    ...(flags.failoverGraceMs === undefined ? [] : ['--failover-grace-ms', String(flags.failoverGraceMs)]),
    ...(flags.keepRenamed === undefined ? [] : ['--keep-renamed']),
  ];
  const addresses = frontsOf(flags, node);
  const fronts = front.flatMap(({ port }, i) => ['--front', `${addresses[i]}=${port}`]);
  return [...keep.flatMap((file) => ['--keep', file]), '--keep-shared', '--run', run, ...fronts, ...optional];
}

/** Returns the proxy addresses of one node of a single-machine cluster. */
export function frontsOf({ front = [] }: KeepFlags, node: number): string[] {
  return front.map(({ listen }) => formatAddress({ ...listen, port: String(Number(listen.port) + node) }));
}
