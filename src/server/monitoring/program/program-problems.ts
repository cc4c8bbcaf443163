import type { MemberList } from '../../../cluster/members/member-list.js';
import { commandsVia } from '../../../cluster/members/commands.js';
import { list as listed } from '../../../common/english-list.js';
import { IMPORT_GUIDE, type KeptStatus } from '../../../cluster/program/program-status.js';
import type { Problem } from '../problem.js';
import type { SelfReport } from '../self-report.js';
import { phaseOf } from '../../../cluster/program/program-phase.js';

type Reports = ReadonlyMap<number, SelfReport>;
type MemberProgram = KeptStatus & { readonly member: number };

function programsIn(reports: Reports): MemberProgram[] {
  return [...reports.values()].flatMap(({ member, kept }) => (kept ? [{ member, ...kept }] : []));
}

/** Reports a managed program that is not running. */
export function withoutProgram({ leader, members }: MemberList, reports: Reports): Problem[] {
  const programs = programsIn(reports);
  if (leader === null || programs.length === 0 || programs.some(({ runs_on }) => runs_on !== null)) return [];
  const advice =
    describeFirstCopy(programs) ??
    describeReasons(programs) ??
    describePause(members) ??
    describeGrace(programs) ??
    describeWait(programs);
  const state = describePause(members) === undefined ? 'not running on any node' : 'paused';
  return [{ text: `The program is ${state}, so its clients are waiting.`, advice }];
}

/** A finished copy can wait for the user to stop a process, which only the reported reason explains. */
function describeFirstCopy(programs: readonly MemberProgram[]): string | undefined {
  const source = programs.find(({ copy }) => copy?.kind === 'adoption');
  if (source?.copy === undefined) return undefined;
  const { done_bytes, total_bytes } = source.copy;
  const percent = Math.min(100, Math.floor((100 * done_bytes) / Math.max(1, total_bytes)));
  const next = describeReasons([source]) ?? 'The program starts afterwards.';
  return `Node ${source.member} is replicating its files for the first time: ${percent}% done. ${next}`;
}

/** Returns a note if the program runs, but is not known to work on every voter that could replace the primary. */
export function untriedNote({ members }: MemberList, has_key: boolean): string | undefined {
  const primary = members.find(({ runs_program }) => runs_program);
  const ids = members.filter(({ role, untried }) => role === 'voter' && untried).map(({ id }) => id);
  if (primary === undefined || ids.length === 0) return undefined;
  const commands = ids.map((id) => `"${commandsVia(primary.address, has_key)(`move-program ${id}`)}"`);
  const nodes = `${ids.length > 1 ? 'nodes' : 'node'} ${listed(ids)}`;
  return `The program has not run on ${nodes} yet. Try it before a failover depends on it: ${commands.join(', then ')}.`;
}

/** Nodes with the same reason are listed together. */
function describeReasons(programs: readonly MemberProgram[]): string | undefined {
  const members = new Map<string, number[]>();
  for (const { member, problem } of programs) {
    if (problem !== null) members.set(problem, [...(members.get(problem) ?? []), member]);
  }
  const reasons = [...members].map(
    ([problem, ids]) =>
      `${ids.length > 1 ? 'nodes' : 'node'} ${listed(ids.sort((a, b) => a - b))}: ${problem}`,
  );
  return reasons.length === 0 ? undefined : `Reported reasons: ${reasons.join('; ')}.`;
}

function describePause(members: MemberList['members']): string | undefined {
  const paused = members.find(({ program }) => phaseOf(program ?? {}) === 'paused');
  if (paused === undefined) return undefined;
  return `Node ${paused.id} has paused it until a majority responds. If this persists, check the nodes’ load, disks and network.`;
}

function describeGrace(programs: readonly MemberProgram[]): string | undefined {
  const primary = programs.find(({ awaited_primary }) => awaited_primary !== undefined)?.awaited_primary;
  if (primary === undefined) return undefined;
  return (
    `The primary, node ${primary}, has stalled. ` +
    'Unless it recovers within the grace period (--failover-grace-ms), another node starts the program.'
  );
}

function describeWait(programs: readonly MemberProgram[]): string {
  const wait = programs.every(({ starts, bytes }) => starts === 0 && bytes === 0)
    ? 'It starts once its files are replicated'
    : 'Clients are served once a node has started it and it accepts connections';
  return `${wait}. If this persists, check the nodes’ logs.`;
}

/**
 * Reports the sign of a mistyped `--keep DIR`. An empty directory alone is normal until the program's first
 * write.
 */
export function emptyDirectory(reports: Reports): Problem[] {
  return programsIn(reports).flatMap((program) => {
    const { member, file, unreplicated } = program;
    const example = unreplicated?.databases[0] ?? unreplicated?.files[0];
    if (!hasEmptyDirectory(program) || example === undefined) return [];
    const text = `Nothing is replicated: ${file} contains no data, while ${example} is being written on node ${member}.`;
    return [{ text, advice: importAdvice(member) }];
  });
}

export function unreplicatedDatabases(reports: Reports): Problem[] {
  return programsIn(reports).flatMap((program) => {
    const { member, unreplicated } = program;
    const databases = unreplicated?.databases ?? [];
    if (hasEmptyDirectory(program) || databases.length === 0) return [];
    const subject = databases.length === 1 ? 'A database is' : 'Several databases are';
    const text = `${subject} written on node ${member} but not replicated: ${listed(databases)}.`;
    return [{ text, advice: importAdvice(member) }];
  });
}

export function unreplicatedFiles(reports: Reports): Problem[] {
  return programsIn(reports).flatMap((program) => {
    const { member, unreplicated } = program;
    const files = unreplicated?.files ?? [];
    if (hasEmptyDirectory(program) || files.length === 0) return [];
    const text = `Files were written on node ${member} but are not replicated: ${listed(files)}.`;
    return [{ text, advice: importAdvice(member) }];
  });
}

/** A program runs on an exposed port only with `--program-port-blocked`. A remote client disproves that. */
export function bypassedProxy(reports: Reports): Problem[] {
  return programsIn(reports).flatMap(({ member, exposed }) => {
    if (exposed === undefined || exposed.clients.length === 0) return [];
    const text =
      `Clients bypass the proxy on node ${member}, so a failover can lose their acknowledged writes: ` +
      `${listed(exposed.clients)} connected to the program directly.`;
    const advice =
      `Make the program listen on 127.0.0.1 instead of ${listed(exposed.addresses)}, and send the clients to the ` +
      'proxy. They can keep their port: see "Keeping the clients\' port" in docs/guides/existing-service.md.';
    return [{ text, advice }];
  });
}

function hasEmptyDirectory({ directory, bytes }: KeptStatus): boolean {
  return directory !== undefined && bytes === 0;
}

/**
 * The obvious remedy, a corrected `--keep`, makes the node replace the files at the new path with the
 * replicated ones. Restarting the primary first would move the program away from its only copy.
 */
function importAdvice(member: number): string {
  return (
    'After a failover, or if you only change --keep, the program runs without that data. ' +
    `Stop any other nodes and then node ${member}, copy the data to a safe place, and follow ${IMPORT_GUIDE}. ` +
    'If you can afford to lose it, as with a cache or a copy, add its path to --keep-ignore instead.'
  );
}
