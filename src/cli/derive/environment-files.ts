/**
 * Decides when each `EnvironmentFile` of a unit is read.
 *
 * systemd reads these files before each command of the unit. The override lets it read them only once, before the
 * node starts (environment.ts). That is too early for two kinds of file:
 *
 * - one in the replicated directory, which a replica receives only later;
 * - one that `pre-start` may write.
 *
 * The node reads those itself, on the primary, before `pre-start` and again before the program
 * (`environment-file`). If even that differs from the original start, the user decides about a file that is
 * replicated or in `/run`. Any other stays with systemd.
 */
import { isWithin } from '../../keep/fs/paths.js';
import { tryResolveLinks } from '../../keep/sqlite/paths.js';
import { hasWildcard } from './file-facts.js';
import { preparationOf } from './preparation.js';
import { usesUnitVariables, type Service } from './service.js';
import { environmentFilesOf, listIn, type FileFacts, type UnitCommand } from './unit.js';

/** The files are written as in a unit, where an optional one starts with "-". */
export interface EnvironmentFiles {
  /** Those that systemd reads before the node starts. */
  readonly early: readonly string[];
  /** Those that the node reads. */
  readonly late: readonly string[];
  /** The late ones that a new replica lacks until it has received them. */
  readonly replicated: readonly string[];
  /** The early ones that `pre-start` has the permission to write. */
  readonly doubtful: readonly string[];
  /** Why the program may get other variables than before, and the remedy. */
  readonly problem: string | undefined;
}

const UNKNOWN: FileFacts = { is_readable: true, is_writable: false, names: [] };

interface Source extends FileFacts {
  readonly setting: string;
  readonly path: string;
  readonly is_replicated: boolean;
  readonly is_generated: boolean;
}

/** Whether every boot removes the file, so that some command must generate it. */
export function isVolatile(path: string): boolean {
  return /^(\/var)?\/run\//.test(path);
}

export function classifyEnvironmentFiles(service: Service, keep: string | undefined): EnvironmentFiles {
  // The environment of a process already includes the unit's files.
  const settings = environmentFilesOf(usesUnitVariables(service) ? service.unit : undefined);
  const found = settings.map((setting) => sourceOf(setting, service, keep));
  const sources = withoutNeedlessProblems(found, service);
  const late = sources.filter((source) => isChanging(source) && !hasWildcard(source.path));
  const problems = sources.map((source) => problemOf(source, sources, service));
  return {
    early: sources.filter((source) => !late.includes(source)).map((source) => earlySetting(source, keep)),
    late: late.map(({ setting }) => setting),
    replicated: late.filter(({ is_replicated }) => is_replicated).map(({ setting }) => setting),
    doubtful: found.filter((source) => !sources.includes(source)).map(({ path }) => path),
    problem: problems.find((problem) => problem !== undefined),
  };
}

/** The classification depends on the replicated directory. Warns of the files that may lie in an unknown one. */
export function unknownKeepWarning(service: Service): string | undefined {
  const paths = classifyEnvironmentFiles(service, undefined).early.map((setting) =>
    setting.replace(/^-/, ''),
  );
  if (paths.length === 0) return undefined;
  return (
    `If the "keep" directory contains ${paths.join(' or ')}, do not use these files: the program would lack its ` +
    'variables on another machine. Run "paxosd setup" for the unit with --keep DIR instead.'
  );
}

/**
 * A permission is weak evidence that a command writes a file, because root may write any. Such a file stays with
 * systemd if reading it late would change a variable. That can give an earlier file the same problem.
 */
function withoutNeedlessProblems(found: readonly Source[], service: Service): Source[] {
  const sources = [...found];
  for (const [i, source] of [...found.entries()].reverse()) {
    const is_certain = source.is_replicated || isVolatile(source.path);
    if (!is_certain && problemOf(source, sources, service) !== undefined) {
      sources[i] = { ...source, is_generated: false };
    }
  }
  return sources;
}

function sourceOf(setting: string, service: Service, keep: string | undefined): Source {
  const path = setting.replace(/^-/, '');
  const facts = service.unit?.file_facts?.get(setting) ?? UNKNOWN;
  const commands = preparationOf(service).before_program;
  const may_be_written = commands.length > 0 && facts.is_writable && !isHidden(path, service);
  return {
    ...facts,
    setting,
    path,
    // The node could not replicate a file that it cannot read.
    is_replicated: keep !== undefined && isWithin(tryResolveLinks(path), keep) && facts.is_readable,
    is_generated: may_be_written && (!hasWildcard(path) || isVolatile(path)),
  };
}

function isChanging({ is_replicated, is_generated }: Source): boolean {
  return is_replicated || is_generated;
}

/** Whether the unit's sandbox keeps its commands from a file that systemd reads. */
function isHidden(path: string, { unit }: Service): boolean {
  const { ProtectHome = 'no', PrivateTmp = 'no' } = unit?.properties ?? {};
  if (/^\/(home|root|run\/user)\//.test(path)) return ProtectHome !== 'no';
  return /^(\/var)?\/tmp\//.test(path) && PrivateTmp !== 'no';
}

/** A new replica lacks everything in the replicated directory, including a link that leads out of it. */
function earlySetting({ setting, path, is_replicated }: Source, keep: string | undefined): string {
  if (is_replicated) return `-${path}`;
  const is_inside = keep !== undefined && isWithin(path, keep);
  return is_inside ? setting.replace(path, () => tryResolveLinks(path)) : setting;
}

function problemOf(source: Source, all: readonly Source[], service: Service): string | undefined {
  if (!isChanging(source)) return undefined;
  const { path, names } = source;
  if (hasWildcard(path)) {
    return `${path} has a wildcard, so it would be read only when the node starts, before its files are current. Name each file in the unit`;
  }
  const overriding = all
    .slice(all.indexOf(source) + 1)
    .flatMap((later) => (isChanging(later) ? [] : later.names));
  const unset = listIn(service.unit?.properties, 'UnsetEnvironment').map((one) => one.replace(/=.*/s, ''));
  const overridden = names.find((name) => overriding.includes(name) || unset.includes(name));
  if (overridden !== undefined) {
    return `${path} sets ${overridden}, which the unit then replaces or unsets, but the node reads that file last. Remove the variable from it`;
  }
  if (!isWrittenMidway(source, preparationOf(service).before_program)) return undefined;
  return (
    `One ExecStartPre command may write ${path} for the next, but they become one "pre-start" command, and only the ` +
    'program gets the new variables. If a later command needs them, let it read the file itself'
  );
}

function isWrittenMidway({ path, is_generated }: Source, commands: readonly UnitCommand[]): boolean {
  const first = commands.findIndex(({ words }) => words.some((word) => word.includes(path)));
  // A command that names a persistent file is more likely to check it.
  if (!is_generated || !isVolatile(path) || commands.length < 2) return false;
  return first < commands.length - 1;
}
