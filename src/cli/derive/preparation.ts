/**
 * Translates the `ExecStartPre` and `ExecReload` commands of a unit.
 *
 * The former normally become the node's `pre-start` command, which has the same meaning: it runs before each start
 * of the program, as the program's user, with the current data. A command that needs more privileges than the
 * node has stays in `ExecStartPre`, and so runs once on every machine, before the node starts.
 */
import { basename } from 'node:path';
import { joinWords } from '../../process/shell-words.js';
import type { Service } from './service.js';
import { declaredIn, type UnitCommand } from './unit.js';

export interface Preparation {
  readonly before_node: readonly UnitCommand[];
  readonly before_program: readonly UnitCommand[];
  /** Why the commands cannot be translated, and the remedy. Both lists are then empty. */
  readonly problem?: string;
}

const NONE: Preparation = { before_node: [], before_program: [] };

const BY_HAND = `Put the commands into "pre-start", or those that need root into the node's unit`;

export function preparationOf(service: Service): Preparation {
  const { unit, launch } = service;
  if (unit === undefined || !declaredIn(unit).includes('ExecStartPre')) return NONE;
  const { start_pre: commands, properties } = unit;
  if (commands === undefined) return { ...NONE, problem: `systemd did not report its words. ${BY_HAND}` };
  const unit_user = properties['User'] || 'root';
  const has_changed_user = unit_user !== launch.user;
  if (has_changed_user && unit_user !== 'root') {
    return { ...NONE, problem: `It runs as ${unit_user}, and the program as ${launch.user}. ${BY_HAND}` };
  }
  const are_all_privileged = has_changed_user || isPermissionsStartOnly(unit.assignments);
  const before_node = commands.filter(({ is_privileged }) => are_all_privileged || is_privileged);
  if (before_node.some((command, i) => command !== commands[i])) {
    return { ...NONE, problem: `A privileged command follows one that runs on the primary only. ${BY_HAND}` };
  }
  const before_program = commands.slice(before_node.length);
  const variable = quotedVariable(before_program, service);
  if (variable !== undefined) {
    const problem = `systemd interprets the quotes in the value of ${variable}, and a shell would not. ${BY_HAND}`;
    return { ...NONE, problem };
  }
  return { before_node, before_program };
}

/**
 * Returns the commands of `ExecReload`, if `paxosd exec` can run them as systemd did. It has no more privileges
 * than the program.
 */
export function reloadCommands(service: Service): readonly UnitCommand[] {
  const { unit, launch } = service;
  if (unit?.reload === undefined) return [];
  const is_privileged =
    (unit.properties['User'] || 'root') !== launch.user ||
    isPermissionsStartOnly(unit.assignments) ||
    unit.reload.some((command) => command.is_privileged);
  // Sending a signal to the program needs no privileges, whichever user the unit has.
  const only_signals = unit.reload.every(({ words: [program = ''] }) => basename(program) === 'kill');
  if (is_privileged && !only_signals) return [];
  return quotedVariable(unit.reload, service) === undefined ? unit.reload : [];
}

/** Returns a word `$NAME` whose value has quotes or backslashes, which affect how systemd splits it. */
function quotedVariable(commands: readonly UnitCommand[], { main, unit }: Service): string | undefined {
  const assignments = main.environment ?? unit?.environment ?? [];
  const hasQuotes = (name: string): boolean =>
    assignments.some((assignment) => assignment.startsWith(`${name}=`) && /["'\\]/.test(assignment));
  return commands
    .flatMap(({ words, expands_variables }) => (expands_variables ? words : []))
    .find((word) => word.startsWith('$') && hasQuotes(word.slice(1)));
}

/** `systemctl show` omits this deprecated setting. */
function isPermissionsStartOnly(assignments: readonly { name: string; value: string }[]): boolean {
  const last = assignments.findLast(({ name }) => name === 'PermissionsStartOnly');
  return /^(1|y|yes|t|true|on)$/i.test(last?.value ?? '');
}

/** Returns one command line that runs `commands` as systemd does. */
export function preStartCommand(commands: readonly UnitCommand[]): string {
  return joinWords(shellCommand(commands));
}

/** As `preStartCommand`, but returns the words. */
export function shellCommand(commands: readonly UnitCommand[]): string[] {
  const lines = commands.map(({ words, ignores_failure, expands_variables }) => {
    const line = expands_variables ? words.map(shellWord).join(' ') : joinWords(words);
    return ignores_failure ? `{ ${line} || true; }` : line;
  });
  // With -f, the shell expands no wildcard in the value of a variable.
  return ['/bin/sh', '-fc', lines.join(' && ')];
}

/** systemd splits the value of a word `$NAME`, inserts `${NAME}` as it is, and reads `$$` as a dollar sign. */
function shellWord(word: string): string {
  if (/^\$[A-Za-z_]\w*$/.test(word)) return word;
  if (word === '') return "''";
  const parts = word.split(/(\$\$|\$\{[A-Za-z_]\w*\})/).filter((part) => part !== '');
  const quote = (part: string): string => {
    if (part === '$$') return "'$'";
    return /^\$\{[A-Za-z_]\w*\}$/.test(part) ? `"${part}"` : joinWords([part]);
  };
  return parts.map(quote).join('');
}

/** Returns `command` as an argument of the words in `prefix`, which pass it to systemd once more. */
export function prefixed(prefix: readonly string[], command: UnitCommand): UnitCommand {
  if (prefix.length === 0) return command;
  // Each pass replaces "$$" with "$", and only the last may insert the values of variables.
  const dollar = command.expands_variables ? '$$' : '$$$$';
  const words = command.words.map((word) => word.replaceAll('$', () => dollar));
  return { ...command, words: [...prefix, ...words], expands_variables: true };
}

/** Returns the value of `ExecStartPre` that runs `command` with full privileges. */
export function privilegedCommand(command: UnitCommand): string {
  return `+${unitCommand(command)}`;
}

/** Returns the value of a setting such as `ExecReload` that runs `command` as the unit's user. */
export function unitCommand({ words, ignores_failure, expands_variables }: UnitCommand): string {
  const prefix = `${ignores_failure ? '-' : ''}${expands_variables ? '' : ':'}`;
  // systemd reads the escapes of a JSON string.
  const quote = (word: string): string => (/^[\w@%+=:,./${}-]+$/.test(word) ? word : JSON.stringify(word));
  return prefix + words.map(quote).join(' ').replaceAll('%', '%%');
}
