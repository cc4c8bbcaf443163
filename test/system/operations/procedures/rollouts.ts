import type { SeededRandom } from '../../../support/random.js';
import { Violation } from '../../../support/violation.js';
import type { AppRelease } from '../harness/app-release.js';
import type { Deployment } from '../harness/deployment.js';
import type { Machine } from '../harness/machine.js';
import { KeyValueService } from '../harness/services.js';
import { within } from '../harness/violation.js';
import { isHealthy, type Procedure } from './procedure.js';

function serviceOf({ service }: Deployment): KeyValueService {
  if (service instanceof KeyValueService) return service;
  throw new Error('only an application has releases');
}

/** Returns a release whose source differs from that of all earlier ones. */
function nextRelease(deployment: Deployment, defect: Partial<AppRelease> = {}): AppRelease {
  const service = serviceOf(deployment);
  return { number: ++service.releases, dependency: service.release?.dependency ?? 1, ...defect };
}

/** Restarts a node with a release; undefined is kvapp. */
async function deploy(
  deployment: Deployment,
  machine: Machine,
  release: AppRelease | undefined,
): Promise<void> {
  deployment.trace(`deploy ${JSON.stringify(release ?? 'kvapp')} to ${machine.name}`);
  serviceOf(deployment).release = release;
  await deployment.restart([machine]);
}

/** Every release responds differently, as intended. */
async function acceptDifferences(deployment: Deployment): Promise<void> {
  for (const machine of deployment.model.members) {
    const { rollout, app } = (await deployment.status(machine)) ?? {};
    if (rollout?.awaits_acceptance !== true || app?.version === undefined) continue;
    await deployment.request('accept-version', app.version, '--ask', machine.address);
  }
}

/** Waits as an orchestrator does. Returns false if the node reports that the rollout is blocked. */
async function becomesReady(deployment: Deployment, machine: Machine): Promise<boolean> {
  const outcome = await within('procedure', `${machine.name} is neither ready nor blocked`, async () => {
    await acceptDifferences(deployment);
    if (await machine.isReady()) return 'ready';
    const { rollout } = (await deployment.status(machine)) ?? {};
    return rollout?.state === 'blocked' && rollout.awaits_acceptance !== true ? 'blocked' : undefined;
  });
  return outcome === 'ready';
}

/** Deploys to one member after another, until one is blocked. Returns the members that run the release. */
async function rollOut(
  deployment: Deployment,
  release: AppRelease,
  random: SeededRandom,
): Promise<Machine[]> {
  const { members } = deployment.model;
  const first = random.below(members.length);
  const upgraded: Machine[] = [];
  for (const machine of [...members.slice(first), ...members.slice(0, first)]) {
    await deploy(deployment, machine, release);
    upgraded.push(machine);
    if (!(await becomesReady(deployment, machine))) break;
  }
  return upgraded;
}

/** Waits until all members are ready and run the active version, and returns its name. */
function activeVersion(deployment: Deployment): Promise<string> {
  return within('procedure', 'the members do not agree on an active version', async () => {
    await acceptDifferences(deployment);
    // The log names the first version after the first request.
    await deployment.write(await deployment.primary());
    const all = await Promise.all(deployment.model.members.map((machine) => deployment.status(machine)));
    const version = all[0]?.deciding ?? undefined;
    const agrees = all.every(
      (one) => one?.ready === true && one.deciding === version && one.app.version === version,
    );
    return agrees ? version : undefined;
  });
}

/** Rolls out a release that must become active. */
async function upgrade(deployment: Deployment, release: AppRelease, random: SeededRandom): Promise<void> {
  const before = await activeVersion(deployment);
  const upgraded = await rollOut(deployment, release, random);
  if (upgraded.length < deployment.model.members.length) {
    throw new Violation('procedure', `${upgraded.at(-1)!.name} blocks the rollout of a correct release`);
  }
  if ((await activeVersion(deployment)) === before) {
    throw new Violation('procedure', `the new release is not distinguished from version ${before}`);
  }
  // A backup is restored with the version that was active when it was taken.
  deployment.model.backup = undefined;
}

/** Verifies that a bad release is blocked while clients are served, and restores the previous one. */
async function cancel(
  deployment: Deployment,
  upgraded: readonly Machine[],
  previous: AppRelease | undefined,
): Promise<void> {
  const last = upgraded.at(-1)!;
  if (upgraded.length === deployment.model.members.length) {
    throw new Violation('false-readiness', 'a bad release was reported ready until it ran on every member');
  }
  await within('false-readiness', `${last.name} does not report that its release is blocked`, async () => {
    return (await deployment.status(last))?.rollout?.state === 'blocked' && !(await last.isReady());
  });
  await within('recovery', 'a blocked release stops the service', async () =>
    deployment.write(await deployment.primary()),
  );
  for (const machine of upgraded) {
    await deploy(deployment, machine, previous);
    await within('recovery', `${machine.name} is not ready after the rollback`, () => machine.isReady());
  }
}

function rollout(name: string, run: Procedure['run']): Procedure {
  return {
    name,
    // The releases change responses, which is possible only if the active version saves snapshots.
    precondition: (deployment) =>
      isHealthy(deployment) &&
      deployment.options.mode === 'app' &&
      serviceOf(deployment).can_save &&
      // A fixed version would declare all releases equivalent.
      deployment.common_flags['--app-version'] === undefined,
    run,
  };
}

const good = rollout('rollout', (deployment, random) => upgrade(deployment, nextRelease(deployment), random));

/** The source is unchanged, and the new package changes every response. */
const dependencyUpgrade = rollout('rollout-dependency', async (deployment, random) => {
  const service = serviceOf(deployment);
  if (service.release === undefined) await good.run(deployment, random);
  const release = service.release!;
  await upgrade(deployment, { ...release, dependency: release.dependency + 1 }, random);
});

/** The rollout must stop at the first member, or at the majority if the cluster has no snapshot yet. */
const unloadable = rollout('rollout-unloadable', async (deployment, random) => {
  const previous = serviceOf(deployment).release;
  await activeVersion(deployment);
  const upgraded = await rollOut(deployment, nextRelease(deployment, { cannot_load: true }), random);
  await cancel(deployment, upgraded, previous);
});

/** The release crashes on a request that arrives while only one member runs it. */
const crashing = rollout('rollout-crashing', async (deployment, random) => {
  const service = serviceOf(deployment);
  const previous = service.release;
  const crash_key = `crash-${service.releases}-key`;
  const canary = random.pick(deployment.model.members);
  await activeVersion(deployment);
  await deploy(deployment, canary, nextRelease(deployment, { crash_key }));
  await within('procedure', `${canary.name} does not become ready`, async () => {
    await acceptDifferences(deployment);
    return canary.isReady();
  });
  await within('recovery', 'a standby stops the service', async () =>
    service.write(await deployment.primary(), crash_key),
  );
  await cancel(deployment, [canary], previous);
});

/** The release crashes after it has become active and changed the responses. */
const rolledBack = rollout('rollout-rolled-back', async (deployment, random) => {
  const service = serviceOf(deployment);
  const previous = service.release;
  const crash_key = `crash-${service.releases}-key`;
  await upgrade(deployment, nextRelease(deployment, { crash_key }), random);
  await within('procedure', 'no member reports the crashing entry', async () => {
    const leader = await deployment.primary();
    if (typeof (await deployment.status(leader))?.app.failing_entry === 'number') return true;
    await service.write(leader, crash_key);
    return false;
  });
  // No node is ready until the last one has been restarted.
  for (const machine of deployment.model.members) await deploy(deployment, machine, previous);
  await activeVersion(deployment);
});

export const ROLLOUTS: readonly Procedure[] = [good, dependencyUpgrade, unloadable, crashing, rolledBack];
