/**
 * Directs an administration command that names no node at this machine's only configured cluster.
 *
 * Without a configuration, such a command goes to local port 7001 without credentials. A node that responds
 * there, such as one of `paxosd cluster`, remains its target.
 */
import type { Command } from 'commander';
import { standardError } from '../../common/output.js';
import { isAccessible } from '../../common/path-errors.js';
import { CLIENT_VARIABLE } from '../../keys/credentials.js';
import { CONFIG_DIRECTORY, onlyConfigIn } from '../config/default-config.js';
import { usesEnvironment } from '../config/environment.js';
import { requestMembers, type MembersResponse } from './members-request.js';

const PROBE_TIMEOUT_MS = 2_000;

/** These commands send their request to the address in their argument, if they have one. */
const ADDRESSED_BY_ARGUMENT: ReadonlySet<string> = new Set(['members', 'move-program', 'transfer-leader']);

/**
 * `backup --check` and `--list` need no node, and a configuration would change the key that they use.
 * `members --watch` may be waiting for a local cluster to start.
 */
const FLAGS_WITHOUT_DEFAULT: Readonly<Record<string, readonly string[]>> = {
  backup: ['check', 'list'],
  members: ['watch'],
};

/** Call this before `--config` is added, because hooks run in order. */
export function addDefaultCluster(program: Command, directory = CONFIG_DIRECTORY): void {
  for (const command of program.commands) {
    if (command.name() !== 'members' && !command.options.some(({ long }) => long === '--ask')) continue;
    command.hook('preAction', async () => {
      if (hasTarget(command) || !isAccessible(directory)) return;
      const probe = (): Promise<MembersResponse> => requestMembers(undefined, 'list', PROBE_TIMEOUT_MS);
      const path = await defaultConfig(directory, probe);
      if (path === undefined) return;
      standardError.write(`paxosd: using ${path}\n`);
      command.setOptionValueWithSource('config', path, 'default');
    });
  }
}

/** Whether the command line or the environment already decides which node and key the command uses. */
export function hasTarget(command: Command): boolean {
  const flags = ['config', 'ask', 'as', ...(FLAGS_WITHOUT_DEFAULT[command.name()] ?? [])];
  const has_flag = flags.some((name) => command.getOptionValue(name) !== undefined);
  const has_address =
    ADDRESSED_BY_ARGUMENT.has(command.name()) && typeof command.processedArgs[0] === 'object';
  return has_flag || has_address || usesEnvironment(command) || Boolean(process.env[CLIENT_VARIABLE]);
}

/** Resolves to undefined if the command must keep the default port, whose response `probe` obtains. */
export async function defaultConfig(
  directory: string,
  probe: () => Promise<MembersResponse>,
): Promise<string | undefined> {
  const response = await probe();
  // A node that is merely slow may be the intended one.
  const cannot_work =
    !response.ok && (response.is_absent === true || response.error.startsWith('not-allowed'));
  return cannot_work ? onlyConfigIn(directory) : undefined;
}
