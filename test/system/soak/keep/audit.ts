/** Compares the replicas and the backups with the acknowledged writes. */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { differences, listDirectory, type Listing } from '../../../keep/programs/directories.js';
import { eventually, runToEnd } from '../../../support/process.js';
import { must } from '../../../support/violation.js';
import type { Deployment } from './deployment.js';
import type { Stream, Workload } from './workload.js';

/** Returns the damage in a copy of the program's directory, and the acknowledged writes that it lacks. */
export async function problemsIn(
  workload: Workload,
  copy: string,
  streams: readonly Stream[],
): Promise<string[]> {
  const { ranges, problems } = await workload.contentsOf(copy);
  for (const { name, acknowledged, retained } of streams) {
    const { last = 0, count = 0 } = ranges[name] ?? {};
    if (last < acknowledged) {
      problems.push(`${name} ends at record ${last}, but ${acknowledged} was acknowledged`);
    }
    const expected = Math.min(last, retained);
    // An upload in progress may not have deleted the oldest file yet.
    const allowed = last > acknowledged ? [expected, expected + 1] : [expected];
    if (!allowed.includes(count)) problems.push(`${name} has ${count} records instead of ${expected}`);
  }
  return problems;
}

async function replicaProblems(
  { all, machines, workload }: Deployment,
  streams: readonly Stream[],
): Promise<string[]> {
  let first: Listing | undefined;
  for (const { node, path } of machines) {
    const copy = join(all.directory, `copy-${node.address}`);
    await rm(copy, { recursive: true, force: true });
    const { code, stderr } = await runToEnd(['cp', '-a', path, copy]);
    if (code !== 0) return [stderr];
    const problems = await problemsIn(workload, copy, streams);
    const listing = listDirectory(copy);
    first ??= listing;
    problems.push(...differences(first, listing));
    if (problems.length > 0) return [node.address, ...problems];
  }
  return [];
}

/** Waits until all machines have the same bytes, with every acknowledged write. The load must be paused. */
export async function expectEqualReplicas(deployment: Deployment, streams: readonly Stream[]): Promise<void> {
  let problems: string[] = [];
  const poll = async (): Promise<true | undefined> => {
    problems = await replicaProblems(deployment, streams);
    return problems.length === 0 || undefined;
  };
  await eventually('complete and equal replicas', poll, { poll_ms: 1_000, seen: () => problems });
}

export async function expectRestorable(
  deployment: Deployment,
  backup: string,
  streams: readonly Stream[],
): Promise<void> {
  const restored = `${backup}-restored`;
  await deployment.command(deployment.machines[0], 'restore', backup, '--directory', restored);
  const problems = await problemsIn(deployment.workload, restored, streams);
  must(problems.length === 0, problems.join('; '));
}
