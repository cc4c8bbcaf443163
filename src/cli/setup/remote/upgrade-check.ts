/** Finds what a new release would refuse, while every node of the installed one still runs. */
import type { AgentStatus } from '../../../index.js';
import { MAX_PENDING_BYTES } from '../../../app/time/pending-limit.js';
import { IMPORT_GUIDE } from '../../../cluster/program/program-status.js';
import { pathsFor } from '../../derive/files.js';
import { readProblemCodes, readReport, type RemoteNode, type Values } from './remote-node.js';
import { errorIn } from './shell.js';

const BY_HAND =
  'The installed release rejects settings that it lacks. To add one, see "Upgrading by hand" in ' +
  'docs/reference/cluster-commands.md.';

/** The default of `--max-pending-bytes` up to 1.1.0. */
const EARLIER_MAX_PENDING_BYTES = 256 * 1024 * 1024;

/** Leaves room for the alarms and calls that are added during the upgrade. */
const MAX_PENDING_SHARE = 0.8;

/**
 * Runs `config check` of the package, with the node's directory, variables and child processes. It uses the installed runtime,
 * because that of the package may need a library that only its installation brings.
 */
function configCheckScript(name: string, package_path: string): string {
  const { config, environment } = pathsFor(name);
  return `dpkg-deb --extract ${package_path} "$bulk/new"
    directory=$(systemctl show --value --property WorkingDirectory paxosd@${name})
    group=$(systemctl show --value --property ControlGroup paxosd@${name})
    pids=$([ -z "$group" ] || find "/sys/fs/cgroup$group" -name cgroup.procs -exec cat {} + |
      grep -vx "$(systemctl show --value --property MainPID paxosd@${name})" || true)
    systemd-run --quiet --pipe --wait --collect --property "WorkingDirectory=-\${directory#[-!]}" \\
      --property EnvironmentFile=-${environment} /usr/lib/paxosd/runtime/bin/node \\
      "$bulk/new/usr/lib/paxosd/dist/src/cli/paxosd.js" config check ${config} --pids $pids </dev/null`;
}

/** `package_path` is a shell word for the package on the node's machine. */
export async function upgradeObstacles(node: RemoteNode, package_path: string): Promise<string[]> {
  const { name, shell, values } = node;
  const checked = await shell.attempt(configCheckScript(name, package_path));
  const { unit, status } = await readReport(node);
  const obstacles = [
    ...(checked.code === 0 ? [] : errorIn(checked).split('\n')),
    ...(status === undefined ? [] : obstaclesInStatus(status, await readProblemCodes(node, unit), values)),
  ];
  return obstacles.map((text) => `${shell.host}: ${text}`).concat(obstacles.length > 0 ? BY_HAND : []);
}

/** Returns the conditions of a running node under which its restart would stop the service or lose data. */
export function obstaclesInStatus(
  { kept, rollout, backup, alarms }: Pick<AgentStatus, 'kept' | 'rollout' | 'backup' | 'alarms'>,
  problem_codes: readonly string[],
  values: Values,
): string[] {
  const obstacles: string[] = [];
  // Other problems of a backup, such as a recent restart of its timeline, delay no response.
  const is_behind = backup !== undefined && (backup.timeline === null || backup.lag_ms > 0);
  if (is_behind && problem_codes.includes('backup') && !values.has('backup-async')) {
    obstacles.push(
      'The backup has a problem, and in the new release a sole voter waits for its backup. Fix what ' +
        '"paxosd status" reports, or add the setting "backup-async: true".',
    );
  }
  const { databases = [], files = [] } = kept?.unreplicated ?? {};
  const outside = kept?.bytes === 0 ? [...databases, ...files] : databases;
  if (outside.length > 0) {
    obstacles.push(
      `The program's data in ${outside.join(', ')} is not replicated, and would stay behind when the program ` +
        `moves. Follow ${IMPORT_GUIDE}, or add it to "keep-ignore".`,
    );
  }
  if (problem_codes.includes('app-snapshot')) {
    obstacles.push(
      'The snapshots of the application may be incomplete, so a restart could lose data. First follow ' +
        '"Unfinished snapshots" in docs/reference/applications.md.',
    );
  }
  const { pending_bytes = 0, max_pending_bytes } = alarms ?? {};
  const has_default = max_pending_bytes === EARLIER_MAX_PENDING_BYTES && !values.has('max-pending-bytes');
  if (has_default && pending_bytes >= MAX_PENDING_SHARE * MAX_PENDING_BYTES) {
    obstacles.push(
      `Pending alarms and calls have ${pending_bytes} bytes, and by default the new release refuses writes at ` +
        `${MAX_PENDING_BYTES}. Add the setting "max-pending-bytes: ${EARLIER_MAX_PENDING_BYTES}" on all nodes.`,
    );
  }
  if (rollout !== undefined) {
    obstacles.push('Its application is not the active version. Finish that rollout, or roll it back.');
  }
  return obstacles;
}
