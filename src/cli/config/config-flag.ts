import type { Command, Option } from 'commander';
import { OptionError } from '../../index.js';
import { readSettings } from './config-file.js';
import { configurable, parseValues, type ParsedSetting } from './settings.js';

/** The settings that each parsed command has taken from its file. */
const APPLIED = new WeakMap<Command, readonly ParsedSetting[]>();

/** Returns the settings of a node's file: the flags of `start` and `init`. */
export function nodeOptions(program: Command): Option[] {
  return configurable(
    ...['start', 'init'].flatMap((name) => program.commands.filter((one) => one.name() === name)),
  );
}

/**
 * Adds `--config` to the commands that run a node. The settings are read from the commands' own options, so
 * a new flag needs no further code. Call this after all options are defined.
 */
export function addConfigFlags(program: Command): void {
  for (const command of program.commands) {
    if (!['start', 'init', 'cluster'].includes(command.name())) continue;
    command
      .option(
        '--config <file>',
        'YAML file with values for any of these flags; the command line overrides it',
      )
      .hook('preAction', async () => {
        const path = command.getOptionValue('config') as string | undefined;
        if (path === undefined) return;
        const own = configurable(command);
        const shared = command.name() === 'cluster' ? [] : nodeOptions(program);
        const settings = parseValues(await readSettings(path), [...own, ...shared]);
        apply(
          command,
          settings.filter(({ option }) => own.includes(option)),
        );
      });
  }
}

function apply(command: Command, settings: readonly ParsedSetting[]): void {
  const applied = settings.filter(
    ({ option, value }) =>
      value !== undefined && command.getOptionValueSource(option.attributeName()) !== 'cli',
  );
  for (const { option, value } of applied)
    command.setOptionValueWithSource(option.attributeName(), value, 'config');
  APPLIED.set(command, applied);
  // Commander has checked for conflicts before the file was read.
  const given = command.options.filter((option) =>
    ['cli', 'config'].includes(command.getOptionValueSource(option.attributeName()) ?? ''),
  );
  for (const { option, where } of applied) {
    const other = given.find((one) => excludes(one, option) || excludes(option, one));
    if (other !== undefined)
      throw new OptionError(`${where}: ${option.name()} cannot be combined with ${other.name()}`);
  }
}

function excludes(option: Option, other: Option): boolean {
  return (option as Option & { conflictsWith: string[] }).conflictsWith.includes(other.attributeName());
}

/** Adds the line to an error about a flag whose value came from a file, such as a conflict found at startup. */
export function withConfigLine(program: Command, error: unknown): unknown {
  if (!(error instanceof Error)) return error;
  const setting = program.commands
    .flatMap((command) => APPLIED.get(command) ?? [])
    .find(({ option }) => error.message.startsWith(`${option.long}: `));
  if (setting !== undefined) error.message = `${setting.where}: ${error.message.slice('--'.length)}`;
  return error;
}
