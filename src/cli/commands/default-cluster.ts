/**
 * Directs an administration command that names no node at this machine's only configured cluster.
 *
 * Without a configuration, such a command goes to local port 7001 without credentials. A node that responds
 * there, such as one of `paxosd cluster`, remains its target.
 *
 * A command that changes something needs a confirmation for that choice: it may come from a script that was
 * written for a local cluster, which has failed to start.
 */
import type { Command } from 'commander';
import { standardError } from '../../common/output.js';
import { isAccessible } from '../../common/path-errors.js';
import { CLIENT_VARIABLE } from '../../keys/credentials.js';
import { CONFIG_DIRECTORY, onlyConfigIn } from '../config/default-config.js';
import { usesEnvironment } from '../config/environment.js';
import { OptionError } from '../../options/options.js';
import { isYes, Prompt } from '../terminal/prompt.js';
import { commandLine } from '../terminal/shell.js';
import { requestMembers, type MembersResponse } from './members-request.js';

const PROBE_TIMEOUT_MS = 2_000;

const READ_ONLY: ReadonlySet<string> = new Set(['members', 'backup', 'audit', 'journal']);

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
      if (READ_ONLY.has(command.name())) standardError.write(`paxosd: using ${path}\n`);
      else await confirmCluster(command.name(), path);
      command.setOptionValueWithSource('config', path, 'default');
    });
  }
}

/** Rejects unless a user at a terminal confirms the cluster. `--yes` does not, because it names none. */
async function confirmCluster(name: string, path: string): Promise<void> {
  const prompt = process.stdin.isTTY ? Prompt.open() : undefined;
  if (prompt !== undefined) standardError.write(`Run "paxosd ${name}" on the cluster of ${path}? [y/N] `);
  const answer = await prompt?.readLine();
  prompt?.close();
  if (isYes(answer)) return;
  throw new OptionError(
    `"paxosd ${name}" changes a cluster, but none is named. Add --ask HOST:PORT, or for this machine's ` +
      `cluster, ${commandLine(['--config', path])}`,
  );
}

/** Whether the command line or the environment already decides which node and key the command uses. */
export function hasTarget(command: Command): boolean {
  const flags = ['config', 'ask', 'as', ...(FLAGS_WITHOUT_DEFAULT[command.name()] ?? [])];
  const has_flag = flags.some((name) => command.getOptionValue(name) !== undefined);
  const has_address =
    ADDRESSED_BY_ARGUMENT.has(command.name()) && typeof command.processedArgs[0] === 'object';
  const reads_directory = command.name() === 'journal' && command.getOptionValue('entry') === undefined;
  return (
    has_flag ||
    has_address ||
    reads_directory ||
    usesEnvironment(command) ||
    Boolean(process.env[CLIENT_VARIABLE])
  );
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
