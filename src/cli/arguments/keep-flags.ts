import { resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { formatAddress, OptionError, parseAddress, type AgentOptions } from '../../index.js';
import { unsupportedPlatform } from '../../journal/native-lock.js';
import { whyInvalidPatterns } from '../../keep/program/paths/ignore-flag.js';
import { LOOPBACK_HOSTS } from '../../keep/program/health/port-owner.js';
import type { ProxyPorts } from '../../keep/program-manager.js';
import type { Supervision } from '../../keep/program/process/supervision.js';
import { isWildcard } from '../../net/common/hosts.js';
import { joinWords } from '../../process/shell-words.js';
import type { AppFlags } from './app-flags.js';
import { checkRequirements, type FlagTable, type FlagValues } from './flag.js';
import { PROGRAM_RECORD_BYTES, type LimitFlags } from './limit-flags.js';
import type { MembershipFlags } from './membership-flags.js';
import { checkProxyFlags, DEFAULT_PROXY_CONNECTIONS, PROXY_FLAGS, proxySettings } from './proxy-flags.js';
import { checkSupervisionFlags, SUPERVISION_FLAGS, supervisionFrom } from './supervision-flags.js';
import { isAccessible } from '../../common/path-errors.js';
import { hasRunWithDatabases, MIGRATION_GUIDE, recoveryCommand } from '../../keep/legacy/database-cluster.js';
import { hasDirectoryRecord } from '../../keep/program/paths/directory-record.js';
import { isDirectory } from '../../keep/program/paths/keep-paths.js';
import { EPOCH_FILE, readReplicaState } from '../../keep/replica/replica.js';
import { proxyConnections } from '../../options/descriptors.js';
import { readRunEnvironment } from './run-environment.js';

/**
 * The entry cache is smaller than for an application, because a program has only one changeset in flight. It
 * still holds the largest chunk.
 */
const RETAINED_LENGTH = 1024 * 1024;

/**
 * The version of the replication log format. Nodes with different versions would apply the log differently.
 */
const REPLICA_VERSION = 'kept-1';

const MAX_PORT = 65_535;

/** The flags that replicate an unmodified program. */
export const KEEP_FLAGS = {
  run: {
    value: '<command>',
    help: 'program to run on the primary and restart on another node at failover; requires --keep and --front',
    is_basic: true,
  },
  keep: {
    value: '<path>',
    help: 'data directory of the program to replicate',
    is_basic: true,
    // A second value is refused (`whyKeepIsRefused`), and must not replace the first.
    is_repeated: true,
  },
  front: {
    value: '<host:port=port>',
    help: "proxy listen address and the program's local port; repeatable",
    is_basic: true,
    parse: readFront,
    is_repeated: true,
    format: (front: ProxyPorts, node) => `${proxyAddress(front, node)}=${front.port}`,
  },
  keepIgnore: {
    value: '<pattern>',
    help:
      'files that need not be replicated, such as a cache: ' +
      'one pattern with the wildcards *, ** and ? (no ! or [...]); repeatable',
    is_basic: true,
    is_repeated: true,
  },
  keepAdopt: {
    help: "replicate this node's directory if several nodes have files at the first start, or if an earlier cluster has left it",
    is_own: true,
    // The nodes of a local cluster share one directory, so there is nothing to choose.
    is_withheld: true,
  },
  keepRenamed: {
    help: 'accept a --keep path that differs from the one that this node has used before',
    is_own: true,
  },
} as const satisfies FlagTable;

/** All parsed flags that concern the program. */
export type KeepFlags = FlagValues<typeof KEEP_FLAGS & typeof PROXY_FLAGS & typeof SUPERVISION_FLAGS> &
  Pick<MembershipFlags, 'lastResort' | 'failoverGraceMs'>;

/** Parses a value such as `0.0.0.0:8090=8000`. The host defaults to the loopback address. */
export function readFront(text: string): ProxyPorts {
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
export function checkKeepFlags(flags: KeepFlags & AppFlags): void {
  const { keep, run, front, app, call, callOnce, httpRequests } = flags;
  const given = { '--run': run, '--keep': keep, '--front': front };
  const missing = Object.entries(given)
    .filter(([, value]) => value === undefined)
    .map(([flag]) => flag);
  if (missing.length === 1 || missing.length === 2) {
    throw new OptionError(
      `${missing.join(' and ')}: missing; replicating a program requires --run, --keep and --front`,
    );
  }
  checkRequirements({ ...PROXY_FLAGS, ...SUPERVISION_FLAGS }, flags);
  if (run === undefined) {
    if (flags.failoverGraceMs === undefined && flags.lastResort === undefined) return;
    const flag = flags.lastResort ? '--last-resort' : '--failover-grace-ms';
    throw new OptionError(`${flag}: has no effect without --run, --keep and --front`);
  }
  checkProxyFlags(flags);
  checkSupervisionFlags(flags);
  if (process.platform !== 'linux') {
    throw unsupportedPlatform(
      "--keep: finding a program's writes requires the inotify, file leases and /proc of Linux",
    );
  }
  const invalid = whyInvalidPatterns(flags.keepIgnore ?? []);
  if (invalid) throw new OptionError(invalid);
  const others = { '--app': app, '--http-requests': httpRequests, '--call': call, '--call-once': callOnce };
  const [other] = Object.entries(others).find(([, value]) => value !== undefined) ?? [];
  if (other !== undefined) {
    throw new OptionError(`${other}: cannot be combined with --run "${run}"; use a separate cluster`);
  }
}

/** Returns why `--keep` does not name one directory. A missing path becomes one. */
export function whyKeepIsRefused({ keep = [] }: KeepFlags): string | undefined {
  const [path, second] = keep;
  if (second !== undefined) {
    return (
      `--keep: given ${keep.length} times, but only one directory can be replicated. Name one that contains all ` +
      `data, and exclude the rest with --keep-ignore. If the cluster has run like this, see ${MIGRATION_GUIDE}`
    );
  }
  if (path === undefined || !isAccessible(resolve(path)) || isDirectory(path)) return undefined;
  return (
    `--keep: ${path} is not a directory. Name the directory that contains the program's data. ` +
    `If the cluster has run like this, see ${MIGRATION_GUIDE}`
  );
}

/**
 * Returns why a node must not start on the data directory of `--keep FILE`. This only reads the replica's last
 * state, which can be that of an interrupted replay, so the node's own records must agree. In all other cases the
 * node reports the same command once it has replayed the log.
 */
export function whyDataIsRefused(data_dir: string): string | undefined {
  const replica_dir = replicaDirectory(data_dir);
  const { epochs } = readReplicaState(replica_dir) ?? {};
  const command = epochs && recoveryCommand(epochs, replica_dir);
  if (command === undefined || hasDirectoryRecord(replica_dir) || !hasRunWithDatabases(replica_dir)) {
    return undefined;
  }
  return (
    `${data_dir} has the databases of --keep FILE, which this release cannot replicate. Nothing was changed. ` +
    `To avoid an outage, run this node with release 1.1.0, and follow ${MIGRATION_GUIDE}. Otherwise stop all ` +
    'nodes, and extract the databases with the command below, after adding the data directories of the other ' +
    `members. Then start a new cluster with --keep DIR.\n  ${command}`
  );
}

/** Returns the options that run the replica process as the node's application. */
export function replicaOptions(flags: KeepFlags & LimitFlags, data_dir: string): Partial<AgentOptions> {
  if (flags.keep === undefined) {
    if (!isAccessible(resolve(replicaDirectory(data_dir), EPOCH_FILE))) return {};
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
    record_bytes: flags.recordBytes ?? PROGRAM_RECORD_BYTES,
    reserved_descriptors: 2 * maxConnections(flags),
  };
}

/** The command of the replica process, without its directory. */
export function replicaCommand(): string {
  return joinWords([process.execPath, fileURLToPath(import.meta.resolve('#replica'))]);
}

export function maxConnections({ frontMaxConnections = DEFAULT_PROXY_CONNECTIONS }: KeepFlags): number {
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

/** Returns the proxy addresses of one node of a single-machine cluster. */
export function frontsOf({ front = [] }: KeepFlags, node: number): string[] {
  return front.map((one) => proxyAddress(one, node));
}

/** The nodes of a single-machine cluster use consecutive proxy ports. */
function proxyAddress({ listen }: ProxyPorts, node: number): string {
  return formatAddress({ ...listen, port: String(Number(listen.port) + node) });
}
