import { isDeepStrictEqual } from 'node:util';
import type { Command, Option } from 'commander';
import { distance } from 'fastest-levenshtein';
import { describeError } from '../../common/errors.js';
import { OptionError } from '../../index.js';
import { joinWords } from '../../process/shell-words.js';
import type { Located, Setting } from './config-file.js';

/**
 * Flags that must be typed each time. A stored `bootstrap` would create a cluster on every machine, and a stored
 * `app-adopt` would accept the database of another log after every restore. `reset` would delete the data at every
 * start.
 */
const COMMAND_LINE_ONLY: ReadonlySet<string> = new Set(['config', 'bootstrap', 'app-adopt', 'reset']);

/** A misspelt name is at most this many edits away from the suggested one. */
const MAX_EDITS = 2;

/** Returns the options of `commands` that a file can set. The first command that has a flag defines it. */
export function configurable(...commands: readonly Command[]): Option[] {
  const all = commands.flatMap(({ options }) => options);
  return all.filter(
    (option) =>
      !option.hidden &&
      !COMMAND_LINE_ONLY.has(option.name()) &&
      all.find((other) => other.long === option.long) === option,
  );
}

/** A validated setting. `value` is what the flag would yield; undefined for a switch that is off. */
export interface ParsedSetting {
  readonly option: Option;
  readonly value: unknown;
  readonly where: string;
}

/** Validates settings with the parsers of their flags. Throws an OptionError that names the line. */
export function parseValues(settings: readonly Setting[], options: readonly Option[]): ParsedSetting[] {
  return settings.map((setting) => {
    const { name, where } = setting;
    const option = options.find((one) => one.name() === name);
    if (option === undefined) throw new OptionError(`${where}: ${whyUnknown(name, options)}`);
    const has_value = option.required || (option.optional && switchState(setting) === undefined);
    return { option, where, value: has_value ? valueOf(option, setting) : switchOf(option, setting) };
  });
}

/** Returns the settings under the names that commander gives their flags. */
export function flagsOf(settings: readonly ParsedSetting[]): object {
  return Object.fromEntries(settings.map(({ option, value }) => [option.attributeName(), value]));
}

export function isTrue(text: string): boolean {
  return /^(true|yes|on)$/i.test(text);
}

/** Returns undefined if the setting is not a boolean. */
function switchState({ values, is_list }: Setting): boolean | undefined {
  const text = is_list ? '' : (values[0]?.text ?? '');
  if (isTrue(text)) return true;
  return /^(false|no|off)$/i.test(text) ? false : undefined;
}

function switchOf(option: Option, setting: Setting): boolean | undefined {
  const is_on = switchState(setting);
  if (is_on === undefined) throw new OptionError(`${setting.where}: ${setting.name}: expected true or false`);
  return is_on ? !option.negate : undefined;
}

function valueOf(option: Option, { name, where, values, is_list }: Setting): unknown {
  // As in a Compose file, a command may be a list of words.
  if (is_list && values.length > 0 && option.flags.endsWith('<command>')) {
    return parse(option, { text: joinWords(values.map(({ text }) => text)), where }, option.defaultValue);
  }
  let value: unknown = option.defaultValue;
  for (const [i, item] of values.entries()) {
    value = parse(option, item, value);
    // The parser of a repeatable flag accumulates, and any other discards the earlier values.
    if (
      i > 0 &&
      !Array.isArray(value) &&
      isDeepStrictEqual(value, parse(option, item, option.defaultValue))
    ) {
      throw new OptionError(`${item.where}: ${name} takes one value, not a list`);
    }
  }
  return value;
}

function parse(option: Option, { text, where }: Located, before: unknown): unknown {
  try {
    return option.parseArg === undefined ? text : option.parseArg(text, before);
  } catch (error) {
    const message = describeError(error);
    const prefix = `${option.long}: `;
    const cause = message.startsWith(prefix)
      ? message.slice(prefix.length)
      : `"${text}" is invalid. ${message}`;
    throw new OptionError(`${where}: ${option.name()}: ${cause}`);
  }
}

function whyUnknown(name: string, options: readonly Option[]): string {
  if (COMMAND_LINE_ONLY.has(name)) {
    return `${name} cannot be set in a file; pass --${name} on the command line`;
  }
  const [nearest] = options
    .map((option) => ({ name: option.name(), edits: distance(name.toLowerCase(), option.name()) }))
    .filter(({ edits }) => edits <= MAX_EDITS)
    .sort((a, b) => a.edits - b.edits);
  const remedy =
    nearest === undefined ? '"paxosd config template" lists all' : `did you mean ${nearest.name}?`;
  return `unknown setting "${name}"; ${remedy}`;
}
