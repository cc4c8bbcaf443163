import { readdirSync, readFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { poll } from '../../support/process.js';
import type { SeededRandom } from '../../support/random.js';
import { Violation } from '../../support/violation.js';
import type { Deployment } from './harness/deployment.js';
import { BUILD_UNDER_TEST } from './harness/builds.js';
import { names, type Machine } from './harness/machine.js';
import type { UserFile } from './harness/model.js';
import { DETECTION_TIMEOUT_MS } from './harness/timeouts.js';
import { within } from './harness/violation.js';

/** How often the primary is among the members that are killed. Its loss is the hardest case. */
const KILL_PRIMARY_PROBABILITY = 0.7;

/** Compares what the cluster reports with what it does. Returns with the same nodes running as before. */
export async function checkInvariants(deployment: Deployment, random: SeededRandom): Promise<void> {
  await awaitRecovery(deployment);
  await checkReadiness(deployment);
  await checkData(deployment);
  await checkTolerance(deployment, random);
}

/** While the healthy members are a majority, each of them must become ready. */
export async function awaitRecovery(deployment: Deployment): Promise<void> {
  const { model } = deployment;
  if (model.tolerance < 0) {
    await poll(
      async () => deployment.running.length < model.quorum || (await readyMembers(deployment)).length > 0,
      remainingDetectionTime(deployment),
    );
    return;
  }
  for (const machine of model.healthy) {
    await within(
      'recovery',
      `${machine.name} is configured correctly but does not become ready`,
      async () => {
        if (!machine.running) throw new Violation('recovery', `${machine.name} exited unexpectedly`);
        return machine.isReady();
      },
    );
  }
}

function remainingDetectionTime({ model }: Deployment): number {
  return model.mistake === undefined
    ? 0
    : model.mistake.made_at_ms + DETECTION_TIMEOUT_MS - performance.now();
}

async function readyMembers({ running }: Deployment): Promise<Machine[]> {
  const is_ready = await Promise.all(running.map((machine) => machine.isReady()));
  return running.filter((_, i) => is_ready[i]);
}

/** A node that returns 200 from `/readyz` acknowledges a write. */
async function checkReadiness(deployment: Deployment): Promise<void> {
  await Promise.all(
    deployment.running.map((machine) =>
      within(
        'false-readiness',
        `${machine.name} returns 200 from /readyz but acknowledges no write`,
        async () => !(await machine.isReady()) || deployment.write(machine),
      ),
    ),
  );
}

/** Every acknowledged write is present, no write undone by a restore is, and no user file has been destroyed. */
async function checkData(deployment: Deployment): Promise<void> {
  const { model, service } = deployment;
  const acknowledged = [...model.acknowledged];
  const ids = [...acknowledged, ...model.rolled_back, ...model.user_files.map(({ marker }) => marker)];
  const present = await within('recovery', 'no member responds to a read', async () => {
    const ready = await readyMembers(deployment);
    const reader = ready.find(({ build }) => build === BUILD_UNDER_TEST) ?? ready[0];
    if (reader !== undefined) return service.read(reader, ids);
    return model.tolerance < 0 ? 'unavailable' : undefined;
  });
  if (present !== 'unavailable') {
    const lost = acknowledged.filter((id) => !present.has(id));
    if (lost.length > 0) {
      throw new Violation(
        'lost-write',
        `${lost.length} of ${acknowledged.length} acknowledged writes are missing, starting with ${lost[0]!}`,
      );
    }
    const revived = [...model.rolled_back].find((id) => present.has(id));
    if (revived !== undefined) {
      throw new Violation('procedure', `${revived} is present, but is newer than the restored backup`);
    }
  }
  for (const file of model.user_files) {
    // Data that paxosd has taken into the replicated database is safe without the file.
    if (present !== 'unavailable' && present.has(file.marker)) continue;
    // A scan can miss a file that is being renamed.
    if ((await poll(() => isOnDisk(file), DETECTION_TIMEOUT_MS)) === undefined) {
      throw new Violation('destroyed-file', `${file.marker}, written to ${file.path}, is in no file there`);
    }
  }
}

/** Returns nothing if a directory is renamed during the scan. */
function filesBelow(top: string): string[] {
  try {
    return readdirSync(top, { recursive: true, encoding: 'utf8' });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
    throw error;
  }
}

function isOnDisk({ path, marker }: UserFile): boolean {
  // Files are moved aside into a directory within the volume, or next to it.
  const top = dirname(dirname(path));
  return filesBelow(top)
    .filter((name) => name.startsWith('program') && basename(name).startsWith(basename(path)))
    .some((name) => {
      try {
        return readFileSync(join(top, name)).includes(marker);
      } catch (error) {
        if (['ENOENT', 'EISDIR'].includes((error as NodeJS.ErrnoException).code ?? '')) return false;
        throw error;
      }
    });
}

/** If `paxosd members` reports that N members may fail, the service survives SIGKILL of N members. */
async function checkTolerance(deployment: Deployment, random: SeededRandom): Promise<void> {
  const { model, running } = deployment;
  const candidates = running.filter((machine) => machine.build.has_member_commands);
  if (candidates.length === 0) return;
  const reporter = random.pick(candidates);
  const may_fail = await settledTolerance(deployment, reporter);
  deployment.trace(`${reporter.name} reports may_fail = ${may_fail}`);
  if (may_fail < 0) return;

  // Healthy members go first, so that the service depends on the members that a mistake affects.
  const primary = random.chance(KILL_PRIMARY_PROBABILITY) ? await deployment.findPrimary() : undefined;
  const victims = running
    .map((machine) => {
      const priority = (model.healthy.includes(machine) ? 2 : 0) + (machine === primary ? 1 : 0);
      return { machine, rank: priority + random.next() };
    })
    .toSorted((a, b) => b.rank - a.rank)
    .slice(0, may_fail)
    .map(({ machine }) => machine);
  await deployment.stop(victims, 'SIGKILL');
  await within(
    'false-tolerance',
    `${reporter.name} reported that ${may_fail} may fail, but the service is down without [${names(victims)}]`,
    async () => {
      for (const machine of await readyMembers(deployment)) if (await deployment.write(machine)) return true;
      if (may_fail > 0) return false;
      return (await reportedTolerance(deployment, reporter)) < 0 || reportsFullQuorum(deployment, reporter);
    },
  );
  if (victims.length === 0) return;
  await checkReadiness(deployment);
  await checkData(deployment);
  await deployment.start(victims);
  await awaitRecovery(deployment);
}

/**
 * Voters with full volumes are still a quorum, so `may_fail` is 0, but they cannot store an attachment. The status must
 * then report this (docs/guides/troubleshoot.md).
 */
async function reportsFullQuorum({ model, token }: Deployment, reporter: Machine): Promise<boolean> {
  if (model.tolerance >= 0) return false;
  const { body } = await reporter.request('/cluster', { token });
  return body.includes('full and the other voters are no quorum');
}

/** Reads `may_fail` once it has had time to reflect the last step. */
export async function settledTolerance(deployment: Deployment, reporter: Machine): Promise<number> {
  const { model } = deployment;
  let reported = -1;
  const read = async (): Promise<number> => (reported = await reportedTolerance(deployment, reporter));
  const { tolerance } = model;
  // A follower of 0.1.0 sends messages only to the leader, so another follower cannot count it.
  if (model.members.some(({ build }) => !build.has_member_commands)) await read();
  else if (model.mistake === undefined) {
    await within(
      'recovery',
      `${reporter.name} does not report that ${tolerance} of ${model.members.length} healthy members may fail`,
      async () => (await read()) >= tolerance,
    );
  } else await poll(async () => (await read()) <= model.tolerance, remainingDetectionTime(deployment));
  return reported;
}

/** A node that does not respond promises nothing, which is -1. */
async function reportedTolerance(deployment: Deployment, { build, address }: Machine): Promise<number> {
  const { code, stdout } = await deployment.run(build.paxosd('members', address, '--json'));
  return code === 0 ? (JSON.parse(stdout) as { may_fail: number }).may_fail : -1;
}
