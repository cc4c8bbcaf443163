import type { Command } from 'commander';
import { statSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { describeError, hasCode } from '../../common/errors.js';
import { isAccessible } from '../../common/path-errors.js';
import { OptionError } from '../../index.js';
import { CONFIG_VARIABLE, environmentOf } from './environment.js';

/** Where the systemd units expect their configuration files. */
export const CONFIG_DIRECTORY = '/etc/paxosd';

/** Resolves the value of `--config`, which may be the name of a cluster. An existing file takes precedence. */
export function configPathOf(value: string, directory = CONFIG_DIRECTORY): string {
  const named = join(directory, `${value}.yaml`);
  const is_name = /^[\w-]+$/.test(value) && isAccessible(named);
  return is_name && !(isAccessible(value) && !statSync(value).isDirectory()) ? named : value;
}

/**
 * Makes the machine's only configuration file the default for `--config` if `isNeeded`, unless the
 * environment `variable` supplies the needed setting. Call it before `--config` is added, because hooks run
 * in order.
 */
export function defaultToOnlyConfig(command: Command, variable: string, isNeeded: () => boolean): void {
  command.hook('preAction', async () => {
    if (command.getOptionValue('config') !== undefined || !isNeeded()) return;
    const env = environmentOf(command);
    if (env[CONFIG_VARIABLE] || env[variable]) return;
    command.setOptionValueWithSource('config', await onlyConfigIn(CONFIG_DIRECTORY), 'default');
  });
}

export async function configsIn(directory: string): Promise<string[]> {
  const names = await readdir(directory).catch((error: unknown) => {
    if (hasCode(error, 'ENOENT')) return [];
    throw new OptionError(
      `cannot search ${directory} for a configuration file: ${describeError(error)}. Run the command as root, or pass --config FILE`,
    );
  });
  return names.filter((name) => /^[^.].*\.ya?ml$/.test(name)).map((name) => join(directory, name));
}

/** Resolves to undefined if there is none. Rejects with an OptionError if there are several. */
export async function onlyConfigIn(directory: string): Promise<string | undefined> {
  const paths = await configsIn(directory);
  if (paths.length <= 1) return paths[0];
  const flags = paths.sort().map((path) => `--config ${path}`);
  throw new OptionError(`this machine has several configuration files. Add ${flags.join(' or ')}`);
}
