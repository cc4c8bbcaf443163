/** Settings from environment variables, which configure a container without a file: `--data-dir` is `PAXOSD_DATA_DIR`. */
import type { Option } from 'commander';
import { OptionError } from '../../index.js';
import type { Setting } from './config-file.js';

const PREFIX = 'PAXOSD_';

export const CONFIG_VARIABLE = 'PAXOSD_CONFIG';

/** The variables that paxosd reads elsewhere or passes to its children. */
const OTHER_VARIABLES = /^PAXOSD_(KEY_FILE|CLIENT|S3_\w+|KEPT(_RUN)?|NODE(_PID)?)$/;

/** Kubernetes defines these for every service whose name starts with "paxosd". */
const SERVICE_LINKS = /_(SERVICE_HOST|PORT)(_|$)/;

function variableOf(option: Option): string {
  return PREFIX + option.name().toUpperCase().replaceAll('-', '_');
}

/** Returns the settings that `env` has for `options`. An empty variable counts as unset, so that it can cancel an image's `ENV`. */
export function environmentSettings(options: readonly Option[], env = process.env): Setting[] {
  return options.flatMap((option) => {
    const where = variableOf(option);
    const value = env[where]?.trim() ?? '';
    if (value === '') return [];
    // An IPv6 address also starts with a bracket.
    const is_list = value.startsWith('[') && value.endsWith(']');
    const texts = is_list ? parseList(where, value) : [value];
    return { name: option.name(), where, is_list, values: texts.map((text) => ({ text, where })) };
  });
}

function parseList(variable: string, text: string): string[] {
  try {
    const items = JSON.parse(text) as unknown[];
    if (items.every((item) => typeof item === 'string')) return items;
  } catch {
    // The error below applies to invalid JSON too.
  }
  throw new OptionError(`${variable}: invalid list. Write a JSON array of strings, such as ["a", "b"]`);
}

/**
 * Removes the node's settings from `env`, which its program inherits. Returns the remaining variables that look
 * like settings, and are probably misspelt.
 */
export function consumeSettings(options: readonly Option[], env = process.env): string[] {
  for (const name of [CONFIG_VARIABLE, ...options.map(variableOf)]) Reflect.deleteProperty(env, name);
  return Object.keys(env).filter(
    (name) => name.startsWith(PREFIX) && !OTHER_VARIABLES.test(name) && !SERVICE_LINKS.test(name),
  );
}
