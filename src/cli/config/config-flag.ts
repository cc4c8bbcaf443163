import type { Command, Option } from 'commander';
import { OptionError } from '../../index.js';
import { CONFIG_FLAG } from '../arguments/common-flags.js';
import { optionOf } from '../arguments/flag.js';
import { suggestConfig } from '../terminal/shell.js';
import { addressNode, useKey } from './admin-config.js';
import { readSettings } from './config-file.js';
import { configPathOf, defaultToOnlyConfig } from './default-config.js';
import { configurable, flagsOf, parseValues, type ParsedSetting } from './settings.js';
import { CONFIG_VARIABLE, environmentOf, environmentSettings } from './environment.js';

/** The settings that each parsed command has taken from its file. */
const APPLIED = new WeakMap<Command, readonly ParsedSetting[]>();

/** Returns the settings of a node's file: the flags of `start` and `init`. */
export function nodeOptions(program: Command): Option[] {
  return configurable(
    ...['start', 'init'].flatMap((name) => program.commands.filter((one) => one.name() === name)),
  );
}

/**
 * Adds `--config` to the commands that run or administer a node. The settings are read from the commands' own
 * options, so a new flag needs no further code. Call this after all options are defined.
 */
export function addConfigFlags(program: Command): void {
  for (const command of program.commands) {
    const name = command.name();
    if (name === 'start' || name === 'init' || name === 'cluster') {
      if (name === 'init') command.addOption(optionOf('config', CONFIG_FLAG));
      readConfigWith(command, (path) => applyFile(program, command, path, environmentOf(command)));
    } else if (name === 'restore') {
      onConfig(command, "the node's configuration file, for its data directory and keys", async (path) => {
        const settings = await nodeSettings(program, command, path);
        const is_extracting = ['database', 'directory', 'state'].some(
          (flag) => command.getOptionValue(flag) !== undefined,
        );
        const used = is_extracting ? ['--backup-key'] : ['--backup-key', '--data-dir', '--key'];
        apply(
          command,
          settings.filter(({ option }) => used.includes(option.long ?? '')),
        );
      });
    } else if (name === 'backup') {
      onConfig(command, "a node's configuration file, for its address and keys", async (path) => {
        const settings = await nodeSettings(program, command, path);
        await addressNode(command, path, flagsOf(settings));
        // Otherwise the command takes a one-off backup, which is never encrypted.
        if (['list', 'check'].some((flag) => command.getOptionValue(flag) === true)) {
          apply(
            command,
            settings.filter(({ option }) => option.long === '--backup-key'),
          );
        }
      });
    } else if (name === 'key') {
      addKeyConfig(program, command);
    } else if (name === 'exec') {
      onConfig(
        command,
        "the node's configuration file, for its data directory and cluster key",
        async (path) => {
          const settings = await nodeSettings(program, command, path);
          apply(
            command,
            settings.filter(({ option }) => option.long === '--data-dir'),
          );
          await useKey(command, path, flagsOf(settings));
        },
      );
    } else if (
      name === 'members' ||
      name === 'status' ||
      command.options.some(({ long }) => long === '--ask')
    ) {
      onConfig(
        command,
        "a node's configuration file or its cluster's name, for its address and key",
        async (path) => {
          await addressNode(command, path, flagsOf(await nodeSettings(program, command, path)));
        },
      );
    }
  }
}

function addKeyConfig(program: Command, key: Command): void {
  const client = key.commands.find((one) => one.name() === 'client');
  if (client === undefined) return;
  defaultToOnlyConfig(client, 'PAXOSD_KEY', () => client.getOptionValue('key') === undefined);
  const help = "a node's configuration file, in place of --key (default: the only file in /etc/paxosd)";
  onConfig(client, help, async (path) => {
    const settings = await nodeSettings(program, client, path);
    apply(
      client,
      settings.filter(({ option }) => option.long === '--key'),
    );
  });
}

/** Sets the options of `start`, `init` or `cluster` from a file and from `env`. */
export async function applyFile(
  program: Command,
  command: Command,
  path: string | undefined,
  env: NodeJS.ProcessEnv = {},
): Promise<void> {
  const own = configurable(command);
  const shared = command.name() === 'cluster' ? [] : nodeOptions(program);
  const settings = await loadSettings(path, [...own, ...shared], env);
  apply(
    command,
    settings.filter(({ option }) => own.includes(option)),
  );
  if (command.getOptionValueSource('key') === 'config') suggestConfig(path, path === undefined);
}

function nodeSettings(
  program: Command,
  command: Command,
  path: string | undefined,
): Promise<ParsedSetting[]> {
  return loadSettings(path, nodeOptions(program), environmentOf(command));
}

/** Returns the settings of the file, if there is one, and those of the environment that the file lacks. */
async function loadSettings(
  path: string | undefined,
  options: readonly Option[],
  env: NodeJS.ProcessEnv,
): Promise<ParsedSetting[]> {
  const in_file = path === undefined ? [] : await readSettings(path);
  const unset = options.filter((option) => !in_file.some(({ name }) => name === option.name()));
  return parseValues([...in_file, ...environmentSettings(unset, env)], options);
}

function onConfig(command: Command, help: string, use: (path: string | undefined) => Promise<void>): void {
  command.option('--config <file>', help);
  readConfigWith(command, use);
}

function readConfigWith(command: Command, use: (path: string | undefined) => Promise<void>): void {
  command.hook('preAction', async () => {
    const inherited = environmentOf(command)[CONFIG_VARIABLE];
    if (inherited && command.getOptionValue('config') === undefined) {
      command.setOptionValueWithSource('config', inherited, 'env');
    }
    if (command.getOptionValueSource('config') === 'cli') {
      command.setOptionValueWithSource(
        'config',
        configPathOf(command.getOptionValue('config') as string),
        'cli',
      );
    }
    await use(command.getOptionValue('config') as string | undefined);
  });
}

function apply(command: Command, settings: readonly ParsedSetting[]): void {
  const applied = settings.filter(
    ({ option, value }) =>
      value !== undefined && command.getOptionValueSource(option.attributeName()) !== 'cli',
  );
  for (const { option, value } of applied) {
    command.setOptionValueWithSource(option.attributeName(), value, 'config');
  }
  APPLIED.set(command, applied);
  // Commander has checked for conflicts before the file was read.
  const given = command.options.filter((option) =>
    ['cli', 'config'].includes(command.getOptionValueSource(option.attributeName()) ?? ''),
  );
  for (const { option, where } of applied) {
    const other = given.find((one) => excludes(one, option) || excludes(option, one));
    if (other !== undefined) {
      throw new OptionError(`${where}: ${option.name()} cannot be combined with ${other.name()}`);
    }
  }
}

function excludes(option: Option, other: Option): boolean {
  return (option as Option & { conflictsWith: string[] }).conflictsWith.includes(other.attributeName());
}

/**
 * Adds the line to an error about a flag whose value came from a file, such as a conflict found at startup.
 */
export function withConfigLine(program: Command, error: unknown): unknown {
  if (!(error instanceof Error)) return error;
  const settings = program.commands.flatMap((command) => APPLIED.get(command) ?? []);
  const withLine = (text: string): string => {
    const setting = settings.find(({ option }) => text.startsWith(`${option.long}: `));
    return setting === undefined ? text : `${setting.where}: ${text.slice('--'.length)}`;
  };
  error.message = error.message.split('\n').map(withLine).join('\n');
  return error;
}
