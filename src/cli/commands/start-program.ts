/** The part of `paxosd start` that runs a program (`--run`). */
import { resolve } from 'node:path';
import type { Log } from '../../common/logging.js';
import { ProgramManager } from '../../keep/program-manager.js';
import { unescapePattern } from '../../keep/program/paths/ignore-flag.js';
import { DEFAULT_START_TIMEOUT_MS } from '../../options/options.js';
import {
  maxConnections,
  programSupervision,
  replicaDirectory,
  type KeepFlags,
} from '../arguments/keep-flags.js';
import { proxySettings } from '../arguments/proxy-flags.js';

/**
 * `own_directories` are those that the node writes besides `data_dir`, and must not report as unreplicated
 * data.
 */
export function programManagerFrom(
  flags: KeepFlags & { readonly keepShared?: true },
  data_dir: string,
  own_directories: readonly string[],
  log: Log,
): ProgramManager | undefined {
  const { keep: [directory] = [], run, front, startTimeoutMs = DEFAULT_START_TIMEOUT_MS } = flags;
  if (directory === undefined || run === undefined || front === undefined) return undefined;
  const patterns = flags.keepIgnore ?? [];
  const is_shared = flags.keepShared === true;
  return new ProgramManager({
    replica_dir: replicaDirectory(data_dir),
    directory: { path: resolve(directory), patterns, has_adopt_flag: flags.keepAdopt === true },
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
