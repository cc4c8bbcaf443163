/** `paxosd setup NAME --set` and `--unset`: changes settings on every machine. */
import { isDeepStrictEqual } from 'node:util';
import type { Option } from 'commander';
import { describeError } from '../../../common/errors.js';
import { OptionError } from '../../../index.js';
import { isOwnFlag, isServiceFlag } from '../../arguments/node-flags.js';
import { isTrue, parseValues } from '../../config/settings.js';
import { pathsFor } from '../../derive/files.js';
import { CommandFailure } from '../../terminal/failure.js';
import { print } from '../../terminal/print.js';
import { editSettings, type Edits } from './config-edit.js';
import type { Machines } from './machines.js';
import type { NodeUpdate } from './restart-executor.js';
import { rollOut, type RunOptions } from './rolling-restart.js';
import type { RemoteNode, Values } from './remote-node.js';
import { refuseIfAny, survey } from './survey.js';
import type { FileChange } from './update-record.js';

/** Settings that a restart alone would not change safely, each with the remedy. */
const FIXED_SETTINGS: Readonly<Record<string, string>> = {
  'data-dir': 'the node would start without its data',
  key: 'the nodes would reject each other. See "paxosd key rotate"',
  keep: 'the files must move too. See "Moving the directory" in docs/reference/programs.md',
};

const COMMAND_SETTINGS = ['run', 'app', 'pre-start', 'health-command', 'call', 'call-once', 'backup-ping'];

/** Validates the flags. `assignments` are `NAME=VALUE`, and a repeated name makes a list. */
export function parseEdits(
  assignments: readonly string[],
  removals: readonly string[],
  options: readonly Option[],
): Edits {
  const edits = new Map<string, string[]>(removals.map((name) => [name, []]));
  for (const assignment of assignments) {
    const [, name, value = ''] = /^([\w-]+)=(.*\S.*)$/s.exec(assignment) ?? [];
    if (name === undefined) {
      throw new OptionError('--set: expected SETTING=VALUE, such as failover-grace-ms=10000');
    }
    if (removals.includes(name)) throw new OptionError(`--set: ${name} is also in --unset. Remove one`);
    edits.set(name, [...(edits.get(name) ?? []), value.trim()]);
  }
  for (const [name, texts] of edits) {
    const where = texts.length === 0 ? '--unset' : '--set';
    const reason = whyFixed(name, texts.length === 0);
    if (reason !== undefined) {
      throw new OptionError(`${where}: cannot change ${name} on all machines: ${reason}`);
    }
    if (texts.length === 0 && options.some((option) => option.name() === name)) continue;
    parseValues([{ name, where, is_list: false, values: texts.map((text) => ({ text, where })) }], options);
    if (
      texts.length > 1 &&
      options.some((option) => option.name() === name && option.flags.endsWith('<command>'))
    ) {
      throw new OptionError(`--set: ${name} is given twice. Remove one`);
    }
  }
  return edits;
}

function whyFixed(name: string, is_removal: boolean): string | undefined {
  if (name === 'join' || name === 'http') return is_removal ? 'this command needs it' : undefined;
  if (name === 'witness' || isOwnFlag(`--${name}`)) {
    return 'it describes one machine. Edit the file there, and run "paxosd restart"';
  }
  return Object.hasOwn(FIXED_SETTINGS, name) ? FIXED_SETTINGS[name] : undefined;
}

/** A primary replicates the files of a removed pattern only if its successor has no pattern that it lacks. */
export function patternObstacles(values: Values, edits: Edits): string[] {
  const before = values.get('keep-ignore') ?? [];
  const after = edits.get('keep-ignore') ?? before;
  const is_mixed = before.some((one) => !after.includes(one)) && after.some((one) => !before.includes(one));
  if (!is_mixed) return [];
  return [
    `This removes patterns of keep-ignore and adds others. The current ones are: ${before.join(', ')}. ` +
      'Repeat --set for each one that stays. Remove patterns with one command, and add others with the next.',
  ];
}

/** The edits for a node with these values. A witness would refuse to start with a setting of the service. */
export function editsFor(values: Values, edits: Edits): Edits {
  if (!isTrue(values.get('witness')?.[0] ?? '')) return edits;
  return new Map([...edits].filter(([name, texts]) => texts.length === 0 || !isServiceFlag(`--${name}`)));
}

/** Returns the node's configuration with the edits, unless it already has them. */
export async function editedConfig({ name, shell, config }: RemoteNode, edits: Edits): Promise<FileChange[]> {
  const path = pathsFor(name).config;
  const text = await editSettings(config, edits).catch((error: unknown) => {
    throw new CommandFailure(
      `${shell.host}: cannot edit ${path}: ${describeError(error)}. Nothing was changed. Edit the file by hand`,
    );
  });
  return text === config ? [] : [{ path, before: config, after: text, mode: 0o640 }];
}

/**
 * Returns the flags that revert `edits` on machines with these `values`. After an interruption, some already have the
 * change, so the others supply the earlier values. Returns undefined if those differ. Pure.
 */
export function reversalFlags(values: readonly Values[], edits: Edits): string[] | undefined {
  const flags: string[] = [];
  for (const [name, wanted] of edits) {
    const present = values.filter((one) => editsFor(one, edits).has(name)).map((one) => one.get(name) ?? []);
    const [earlier, ...others] = present.filter((one) => !isDeepStrictEqual(one, wanted));
    if (earlier === undefined) continue;
    if (others.some((other) => !isDeepStrictEqual(other, earlier))) return undefined;
    if (earlier.length === 0) flags.push('--unset', name);
    else flags.push(...earlier.flatMap((value) => ['--set', `${name}=${value}`]));
  }
  return flags.length === 0 ? undefined : flags;
}

export async function changeSettings(machines: Machines, edits: Edits, options: RunOptions): Promise<void> {
  const { nodes } = await survey(machines);
  const operation = `change the settings of ${machines.name}`;
  refuseIfAny(operation, [...new Set(nodes.flatMap(({ values }) => patternObstacles(values, edits)))]);
  const updates = new Map<RemoteNode, NodeUpdate>();
  for (const node of nodes) {
    const files = await editedConfig(node, editsFor(node.values, edits));
    if (files.length > 0) updates.set(node, { files });
  }
  const sentences = [...edits].map(([name, values]) =>
    values.length === 0 ? `Remove ${name}.` : `Set ${name} to ${values.join(', ')}.`,
  );
  const flags = reversalFlags(
    nodes.map(({ values }) => values),
    edits,
  );
  // An earlier command line may have secret arguments, and a list of its words is not a value of --set.
  const has_command = [...edits.keys()].some((name) => COMMAND_SETTINGS.includes(name));
  const way_back =
    flags === undefined || has_command
      ? 'Set the earlier values again, with --set and --unset.'
      : `Run ${machines.setupCommand(...flags)}.`;
  await rollOut(machines, nodes, { operation, summary: sentences.join(' '), updates, way_back }, options);
  print(`All nodes of ${machines.name} have these settings.\n`);
}
