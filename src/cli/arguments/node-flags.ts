/**
 * The flags of the two commands that run nodes, `start` and `cluster`. To add one, add a row to the table of
 * its feature; `flag.ts` describes the columns.
 */
import { Option, type Command } from 'commander';
import { DEFAULT_LISTENER_LIMITS } from '../../net/clients/listener-options.js';
import type { AgentOptions } from '../../options/options.js';
import { APP_FLAGS, type AppFlags } from './app-flags.js';
import { BACKUP_FLAGS } from './backup-flags.js';
import {
  CLUSTER_FLAGS,
  KEY_VARIABLE,
  OTHER_CLUSTER_FLAGS,
  OTHER_START_FLAGS,
  START_FLAGS,
} from './common-flags.js';
import { flagName, givenFlags, optionOf, type Flag, type FlagTable } from './flag.js';
import { KEEP_FLAGS } from './keep-flags.js';
import { LIMIT_FLAGS, type LimitFlags } from './limit-flags.js';
import { MEMBERSHIP_FLAGS } from './membership-flags.js';
import { PROXY_FLAGS } from './proxy-flags.js';
import { SECURITY_FLAGS } from './security-flags.js';
import { SUPERVISION_FLAGS } from './supervision-flags.js';

export type NodeCommand = 'start' | 'cluster';

/** The parsed flags that both commands have, besides `KeepFlags`. Only those that are read by name are declared. */
export type NodeFlags = AppFlags & LimitFlags & { readonly key?: string };

/** Returns a command's tables by their heading in the help. */
function tablesOf(command: NodeCommand): Readonly<Record<string, FlagTable>> {
  const is_start = command === 'start';
  return {
    'Common options': is_start ? START_FLAGS : CLUSTER_FLAGS,
    'Unmodified program': KEEP_FLAGS,
    'Deterministic application': APP_FLAGS,
    'Continuous backup': is_start ? BACKUP_FLAGS : {},
    'Program supervision': SUPERVISION_FLAGS,
    Proxy: PROXY_FLAGS,
    'Membership and failover': MEMBERSHIP_FLAGS,
    Security: SECURITY_FLAGS,
    'Limits and storage': LIMIT_FLAGS,
    'Other options': is_start ? OTHER_START_FLAGS : OTHER_CLUSTER_FLAGS,
  };
}

function allFlags(command: NodeCommand): FlagTable {
  return Object.fromEntries(Object.values(tablesOf(command)).flatMap((table) => Object.entries(table)));
}

/** Adds the flags of a command. Each value is validated here; `checkOptions` validates their combination. */
export function addNodeFlags(command: Command, name: NodeCommand): Command {
  for (const [heading, table] of Object.entries(tablesOf(name))) {
    for (const [key, flag] of Object.entries(table)) {
      if (flag.is_start_only && name !== 'start') continue;
      command.addOption(optionOf(key, flag).helpGroup(`${heading}:`));
    }
  }
  return command;
}

/** Whether a flag, such as `--run`, concerns the program, the application or the tiebreaker. A witness has none. */
export function isServiceFlag(name: string): boolean {
  const keys = [KEEP_FLAGS, APP_FLAGS, SUPERVISION_FLAGS, PROXY_FLAGS].flatMap((table) => Object.keys(table));
  return name === '--tiebreaker' || keys.some((key) => flagName(key) === name);
}

/** Returns the declaration of a flag, such as `--join`; undefined if the command has no such flag. */
export function flagNamed(command: NodeCommand, name: string): Flag | undefined {
  return Object.entries(allFlags(command)).find(([key]) => flagName(key) === name)?.[1];
}

/** Whether a flag of `start` describes one node, so that no other member may copy it. */
export function isOwnFlag(name: string): boolean {
  return flagNamed('start', name)?.is_own === true;
}

/** Adds the flags of commands that create a data directory. */
export function addDirectoryFlags(command: Command): Command {
  const key = new Option('--key <file>', 'cluster key file that the node will be started with');
  return command
    .requiredOption('--data-dir <dir>', 'data directory to create; must be empty or absent')
    .addOption(key.env(KEY_VARIABLE))
    .option('--insecure', SECURITY_FLAGS.insecure.help);
}

/** Returns the library options that flags of `start` set directly. */
export function agentOptionsFrom(flags: NodeFlags): Omit<AgentOptions, 'data_dir'> {
  const settings = givenFlags(allFlags('start'), flags).flatMap(({ flag: { sets }, value }) =>
    sets === undefined ? [] : [[sets, value] as const],
  );
  const isLimit = ([name]: readonly [string, unknown]): boolean => name in DEFAULT_LISTENER_LIMITS;
  return {
    ...Object.fromEntries(settings.filter((setting) => !isLimit(setting))),
    limits: Object.fromEntries(settings.filter(isLimit)),
  };
}

/** Converts the flags of `cluster` to arguments of `start`, for its node with the index `node`. */
export function nodeArguments(flags: object, node: number): string[] {
  return givenFlags(allFlags('cluster'), flags).flatMap(({ name, flag, value }) => {
    if (flag.is_withheld) return [];
    if (value === true) return [name];
    const { format = String } = flag;
    // The values were returned by the `parse` of the same row.
    const values = (flag.is_repeated ? value : [value]) as readonly never[];
    return values.flatMap((each) => [name, format(each, node)]);
  });
}
