/** Parses the settings of a node with the flags of `paxosd start`, before the file exists. */
import type { Command } from 'commander';
import { startOptions, type StartFlags } from '../commands/start.js';
import { readSettings, settingsIn } from '../config/config-file.js';
import { nodeOptions } from '../config/config-flag.js';
import { flagsOf, parseValues, type ParsedSetting } from '../config/settings.js';
import { pathsFor } from '../derive/files.js';
import type { Setting } from '../derive/node-config.js';
import { CommandFailure } from '../terminal/failure.js';

/** The settings of a configuration file, or of the command line. */
export interface Configuration {
  readonly settings: readonly ParsedSetting[];
  readonly flags: StartFlags;
}

export function parseTyped(program: Command, typed: readonly Setting[]): Configuration {
  const located = typed.map(({ name, value = [] }) => ({
    name,
    where: 'the command line',
    values: [value].flat().map((text) => ({ text: text.trim(), where: 'the command line' })),
    is_list: false,
  }));
  const settings = parseValues(located, nodeOptions(program));
  return { settings, flags: flagsOf(settings) as StartFlags };
}

/**
 * Validates a configuration as `paxosd start` does, and for its use on every machine. Without `text`, it reads
 * the installed file.
 */
export async function parseConfiguration(
  program: Command,
  name: string,
  text?: string,
): Promise<Configuration> {
  const { config, key, data } = pathsFor(name);
  const written = await (text === undefined ? readSettings(config) : settingsIn(Buffer.from(text), config));
  const settings = parseValues(written, nodeOptions(program));
  const flags = flagsOf(settings) as StartFlags;
  if (flags.key !== key || flags.dataDir !== data || flags.join === undefined || flags.http === undefined) {
    throw new CommandFailure(
      `cannot use ${config}: it needs "join", "http", "key: ${key}" and "data-dir: ${data}". ` +
        'See "Installing by hand" in docs/reference/deployment.md',
    );
  }
  await startOptions(flags);
  return { settings, flags };
}
