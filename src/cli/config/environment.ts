/**
 * Settings from environment variables, which configure a container without a file: `--data-dir` is
 * `PAXOSD_DATA_DIR`.
 */
import type { Command, Option } from 'commander';
import { OptionError } from '../../index.js';
import { CLIENT_VARIABLE } from '../../keys/credentials.js';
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

/**
 * Returns the variables that configure a parsed command. Scripts for releases up to 0.5.0 may use the same
 * names for their own purposes, so the variables apply only if they locate a node, and the command line does
 * not.
 */
export function environmentOf(command: Command, env = process.env): NodeJS.ProcessEnv {
  const isTyped = (name: string): boolean => command.getOptionValueSource(name) === 'cli';
  const name = command.name();
  if (!env['PAXOSD_DATA_DIR'] && !env[CONFIG_VARIABLE]) return {};
  if (name === 'cluster' || isTyped('config')) return {};
  if (name === 'start' || name === 'init') return isTyped('dataDir') ? {} : env;
  // A client with its own credentials must neither need the cluster key nor gain its rights.
  const is_client = command.options.some(({ long }) => long === '--as');
  return is_client && (isTyped('as') || env[CLIENT_VARIABLE]) ? {} : env;
}

/** Whether the variables configure `command`. Its output must then suggest no flag that disables them. */
export function usesEnvironment(command: Command): boolean {
  return environmentOf(command) === process.env;
}

/**
 * Returns the settings that `env` has for `options`. An empty variable counts as unset, so that it can cancel
 * an image's `ENV`.
 */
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
 * Removes the node's settings from `env`, which its program inherits. Returns the remaining variables that
 * look like settings, and are probably misspelt.
 */
export function consumeSettings(options: readonly Option[], env = process.env): string[] {
  for (const name of [CONFIG_VARIABLE, ...options.map(variableOf)]) Reflect.deleteProperty(env, name);
  return Object.keys(env).filter(
    (name) => name.startsWith(PREFIX) && !OTHER_VARIABLES.test(name) && !SERVICE_LINKS.test(name),
  );
}

/** Consumes the variables that configure `start`, and returns a warning for each one that has no effect. */
export function consumeVariables(start: Command, options: readonly Option[]): string[] {
  if (usesEnvironment(start)) {
    return consumeSettings(options).map(
      (name) => `ignoring the variable ${name}, which is not a setting; "paxosd config template" lists all`,
    );
  }
  return options
    .filter(
      (option) =>
        process.env[variableOf(option)] && start.getOptionValueSource(option.attributeName()) !== 'cli',
    )
    .map(
      (option) =>
        `ignoring the variable ${variableOf(option)}, because the command line has --data-dir or --config. ` +
        `To apply it, replace those flags with PAXOSD_DATA_DIR or ${CONFIG_VARIABLE}`,
    );
}
