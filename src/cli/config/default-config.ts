import type { Command } from 'commander';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { describeError, hasCode } from '../../common/errors.js';
import { OptionError } from '../../index.js';
import { CONFIG_VARIABLE, environmentOf } from './environment.js';

/** Where the systemd units expect their configuration files. */
const CONFIG_DIRECTORY = '/etc/paxosd';

/**
 * Makes the machine's only configuration file the default for `--config` if `isNeeded`, unless the
 * environment `variable` supplies the needed setting. Use it only for commands that change no cluster, and
 * before `--config` is added, because hooks run in order.
 */
export function defaultToOnlyConfig(command: Command, variable: string, isNeeded: () => boolean): void {
  command.hook('preAction', async () => {
    if (command.getOptionValue('config') !== undefined || !isNeeded()) return;
    const env = environmentOf(command);
    if (env[CONFIG_VARIABLE] || env[variable]) return;
    command.setOptionValueWithSource('config', await onlyConfigIn(CONFIG_DIRECTORY), 'default');
  });
}

/** Resolves to undefined if there is none. Rejects with an OptionError if there are several. */
export async function onlyConfigIn(directory: string): Promise<string | undefined> {
  const names = await readdir(directory).catch((error: unknown) => {
    if (hasCode(error, 'ENOENT')) return [];
    throw new OptionError(
      `cannot search ${directory} for a configuration file: ${describeError(error)}. Run the command as root, or pass --config FILE`,
    );
  });
  const paths = names.filter((name) => /^[^.].*\.ya?ml$/.test(name)).map((name) => join(directory, name));
  if (paths.length <= 1) return paths[0];
  const flags = paths.sort().map((path) => `--config ${path}`);
  throw new OptionError(`this machine has several configuration files. Add ${flags.join(' or ')}`);
}
