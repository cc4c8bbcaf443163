/**
 * Classifies the settings of a unit. Each is translated into the generated files, copied to the override,
 * omitted because the program starts without it, or left to the user's decision.
 *
 * The decision is the default, so a setting that `setting-names.ts` does not list, such as one of a later systemd, is never
 * dropped silently. A dropped setting can go unnoticed until a failover: its effect, such as a directory in
 * /run, often lasts until the next reboot.
 */
import { isWithin } from '../../keep/fs/paths.js';
import { classifyEnvironmentFiles } from './environment-files.js';
import { preparationOf } from './preparation.js';
import type { Service } from './service.js';
import {
  CONDITIONS,
  COPIED_TO_SERVICE,
  COPIED_TO_UNIT,
  MIN_TASKS,
  NOT_NEEDED_TO_START,
  TASK_LIMITS,
  TRANSLATED,
} from './setting-names.js';
import type { Assignment } from './unit-file.js';
import { declaredIn, listIn, type Unit } from './unit.js';

/** Specifiers that have another value in the node's unit, and that `readUnit` does not expand. */
const UNIT_SPECIFIER = /%[dfjJPyY]/;

const NO_EQUIVALENT =
  "paxosd has no equivalent, and cannot tell whether the program needs it. If it does, add it to the node's unit";

const REASONS: Readonly<Record<string, string>> = {
  ExecCondition: 'The node runs no such check. If the program needs it, make it a part of "pre-start"',
  ExecStartPost:
    'The node runs no command after the start. If the program needs it, make "run" a script that runs both',
  ExecStopPost:
    'The node runs no command after the program exits. If the next start needs it, make it a part of "pre-start"',
};

export interface Decision {
  readonly name: string;
  /** Why the setting was not carried over, and how to replace it. */
  readonly reason: string;
}

/** Returns the settings that the start may depend on, and that the generated files cannot reproduce. */
export function undecidedSettings(service: Service, keep: string | undefined): Decision[] {
  const { unit } = service;
  if (unit === undefined) return [];
  return declaredIn(unit).flatMap((name) => {
    const reason = whyUndecided(name, service, unit, keep);
    return reason === undefined ? [] : [{ name, reason }];
  });
}

function whyUndecided(
  name: string,
  service: Service,
  unit: Unit,
  keep: string | undefined,
): string | undefined {
  const values = valuesOf(unit, name);
  if (values.length === 0) return undefined;
  if (name === 'ExecStart') return whyPrivileged(service, unit) ?? whyLauncherMatters(service, unit);
  if (name === 'ExecStartPre') return preparationOf(service).problem;
  if (name === 'EnvironmentFile') return classifyEnvironmentFiles(service, keep).problem;
  if (name === 'StandardInput' && values.at(-1) === 'null') return undefined;
  if (TRANSLATED.test(name) || NOT_NEEDED_TO_START.test(name)) return undefined;
  if (!COPIED_TO_UNIT.test(name) && !COPIED_TO_SERVICE.test(name)) return REASONS[name] ?? NO_EQUIVALENT;
  return whyNotCopied(name, values, keep);
}

/** Returns the values that are in effect. An empty assignment cancels the earlier ones. */
function valuesOf({ assignments }: Unit, name: string): string[] {
  const values = assignments.filter((one) => one.name === name).map(({ value }) => value);
  return values.slice(values.lastIndexOf('') + 1);
}

function whyPrivileged({ launch }: Service, { is_privileged }: Unit): string | undefined {
  if (is_privileged !== true || !launch.is_from_unit) return undefined;
  return (
    `Its prefix starts the program as root, but the node starts it as ${launch.user}, in its sandbox. ` +
    "If it needs more privileges, grant them in the node's unit"
  );
}

function whyLauncherMatters({ launch }: Service, { command: [launcher = ''] }: Unit): string | undefined {
  if (launch.command === undefined || launch.command.includes(launcher)) return undefined;
  return (
    `The unit starts ${launcher}, but "run" is the process that this has left running. If ${launcher} prepares ` +
    'anything that a reboot removes, such as a directory in /run, do that in "pre-start"'
  );
}

function whyNotCopied(name: string, values: readonly string[], keep: string | undefined): string | undefined {
  if (values.some((value) => UNIT_SPECIFIER.test(value.replaceAll('%%', '')))) {
    return "It has a specifier whose value differs in the node's unit. Add it to that unit with the value written out";
  }
  const isData = (value: string): boolean =>
    keep !== undefined && isWithin(value.replace(/^[|!\s]+/, ''), keep);
  if (CONDITIONS.test(name) && values.some(isData)) {
    return 'It tests the data, which a new replica lacks. If the program needs the test, make it a part of "pre-start"';
  }
  return undefined;
}

function isLowTaskLimit(unit: Unit, name: string): boolean {
  return TASK_LIMITS.test(name) && Number(unit.properties[name]) < MIN_TASKS;
}

/** Returns the assignments that the override repeats, for each of its sections. */
export function copiedSettings(
  unit: Unit | undefined,
  keep: string | undefined,
): Record<'unit' | 'service', Assignment[]> {
  if (unit === undefined) return { unit: [], service: [] };
  const copyable = unit.assignments.filter(
    ({ name }) => !isLowTaskLimit(unit, name) && whyNotCopied(name, valuesOf(unit, name), keep) === undefined,
  );
  return {
    unit: [...copyable.filter(({ name }) => COPIED_TO_UNIT.test(name)), ...linkedDependencies(unit)],
    service: copyable.filter(({ name }) => COPIED_TO_SERVICE.test(name)),
  };
}

/** A link in a directory such as `NAME.service.wants` adds a dependency that no file of the unit declares. */
function linkedDependencies(unit: Unit): Assignment[] {
  return ['Requires', 'Wants'].flatMap((name) => {
    const declared = valuesOf(unit, name).flatMap((value) => value.split(/\s+/));
    return listIn(unit.properties, name)
      .filter((other) => other.endsWith('.service') && !declared.includes(other))
      .map((value) => ({ name, value, section: 'Unit' }));
  });
}

/** Returns the names of the settings that the generated files omit, because the program starts without them. */
export function omittedSettings(unit: Unit): string[] {
  return declaredIn(unit).filter(
    (name) => !TRANSLATED.test(name) && (NOT_NEEDED_TO_START.test(name) || isLowTaskLimit(unit, name)),
  );
}
