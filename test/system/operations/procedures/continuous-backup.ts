import { existsSync, mkdirSync, readdirSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import { poll } from '../../../support/process.js';
import { Violation } from '../../../support/violation.js';
import type { Deployment } from '../harness/deployment.js';
import type { Flags, Machine } from '../harness/machine.js';
import { within } from '../harness/violation.js';
import { awaitRecovery } from '../invariants.js';
import { regrow } from './backups.js';
import { isHealthy, pickSignal, type Procedure } from './procedure.js';

/** More than the accuracy of `--at`. */
const MARGIN_MS = 30;

/** The number of restores in a chain. Each but the first restores a cluster that was itself restored. */
const CHAIN_LENGTH = 3;

const storeOf = ({ options }: Deployment): string => join(options.directory, 'continuous-backup');
const isEnabled = ({ common_flags }: Deployment): boolean => common_flags['--backup-to'] !== undefined;
const isBackedUp = (deployment: Deployment): boolean => isHealthy(deployment) && isEnabled(deployment);

/**
 * Waits until the store has the entries that are chosen now. While clients write, the lag never reaches 0 if an
 * upload takes longer than the interval between two writes.
 */
async function awaitUploadDuringWrites(deployment: Deployment): Promise<void> {
  let chosen: number | undefined;
  await within('procedure', 'the backup makes no progress', async () => {
    const status = await deployment.status(await deployment.primary());
    if (status?.backup === undefined) return false;
    chosen ??= status.entries.chosen;
    return status.backup.uploaded >= chosen;
  });
}

/** Waits until the primary reports that the store has every chosen entry. Returns the timeline. */
function awaitUpload(deployment: Deployment): Promise<string> {
  return within('procedure', 'the backup does not catch up', async () => {
    const { backup } = (await deployment.status(await deployment.primary())) ?? {};
    return backup?.lag_ms === 0 && (backup.timeline ?? undefined);
  });
}

const restoreIfEmptyFlags = ({ address }: Machine): Flags => ({
  '--restore-if-empty': true,
  '--listen': address,
});

async function awaitWrite(deployment: Deployment, machine: Machine): Promise<void> {
  await within('recovery', `${machine.name} acknowledges no write`, () => deployment.write(machine));
}

async function requireTimeline(deployment: Deployment, timeline: string, event: string): Promise<void> {
  const current = await awaitUpload(deployment);
  if (current !== timeline) {
    throw new Violation('procedure', `after ${event}, timeline ${current} has replaced ${timeline}`);
  }
}

/** Adds `--backup-to` with a rolling restart. It stays on during all later steps. */
const enableBackup: Procedure = {
  name: 'enable-backup',
  precondition: (deployment) => isHealthy(deployment) && !isEnabled(deployment),
  async run(deployment) {
    const flags = { '--backup-to': storeOf(deployment), '--backup-every': '200ms' };
    deployment.common_flags = { ...deployment.common_flags, ...flags };
    for (const machine of deployment.model.members) {
      await deployment.restart([machine]);
      await within('recovery', `${machine.name} does not become ready`, () => machine.isReady());
    }
    await awaitUploadDuringWrites(deployment);
  },
};

/** A backup that reports no lag must be restorable. */
const checkBackup: Procedure = {
  name: 'check-backup',
  without_clients: true,
  precondition: isBackedUp,
  async run(deployment) {
    await awaitUpload(deployment);
    const { backup } = (await deployment.status(await deployment.primary())) ?? {};
    const output = await deployment.succeed('backup', '--check', storeOf(deployment));
    const restored = Number(/entries below ([\d,]+)/.exec(output)?.[1]?.replaceAll(',', ''));
    if (!(restored >= (backup?.uploaded ?? 0))) {
      throw new Violation(
        'lost-write',
        `${backup?.uploaded} entries are reported as uploaded, but: ${output}`,
      );
    }
  },
};

/** Loses all machines, and restores the state from before the last writes. */
const restoreToTime: Procedure = {
  name: 'restore-to-time',
  weight: 2,
  without_clients: true,
  precondition: isBackedUp,
  async run(deployment, random) {
    const { model } = deployment;
    await awaitUpload(deployment);
    const point = {
      directory: storeOf(deployment),
      acknowledged: new Set(model.acknowledged),
      sent: model.sent,
    };
    const at_ms = Date.now();
    await poll(() => Date.now() > at_ms + MARGIN_MS, 100 * MARGIN_MS);
    await deployment.write(random.pick(model.members));
    await awaitUpload(deployment);
    await deployment.stop(model.members, pickSignal(random));
    const first = random.chance(0.5) ? random.pick(model.members) : await deployment.newMachine();
    first.useNewDataDirectory();
    const at = new Date(at_ms).toISOString();
    await deployment.succeed('restore', point.directory, '--at', at, ...deployment.directoryFlags(first));
    model.rollBackTo(point);
    await regrow(deployment, first, random);
  },
};

/** Loses all machines several times in a row. Each restore must have every write, and continue the timeline. */
function restoreChain(name: string, is_automatic: boolean): Procedure {
  return {
    name,
    without_clients: true,
    precondition: isBackedUp,
    async run(deployment, random) {
      const { model } = deployment;
      const timeline = await awaitUpload(deployment);
      await deployment.stop(model.members, pickSignal(random));
      for (let count = 1; ; count++) {
        const machine = await deployment.newMachine();
        // Only an operator may restore a cluster of several members.
        const restores_itself = is_automatic && count > 1;
        model.members = [machine];
        if (!restores_itself) {
          await deployment.succeed('restore', storeOf(deployment), ...deployment.directoryFlags(machine));
        }
        await deployment.start([machine], restores_itself ? restoreIfEmptyFlags(machine) : {});
        await awaitWrite(deployment, machine);
        if (count === CHAIN_LENGTH) break;
        // A graceful stop must upload the write itself.
        const signal = pickSignal(random);
        if (signal === 'SIGKILL') await awaitUpload(deployment);
        await deployment.stop([machine], signal);
      }
      await requireTimeline(deployment, timeline, `${CHAIN_LENGTH} restores`);
      await regrow(deployment, model.members[0]!, random);
    },
  };
}

/** A member starts without its disk while the others run. It must not become a second cluster. */
const restoreBesideCluster: Procedure = {
  name: 'restore-if-empty-on-member',
  without_clients: true,
  precondition: isBackedUp,
  async run(deployment, random) {
    await awaitUpload(deployment);
    const machine = random.pick(deployment.model.members);
    await deployment.stop([machine], pickSignal(random));
    const flags = { ...restoreIfEmptyFlags(machine), '--data-dir': deployment.newPath('empty') };
    await deployment.start([machine], flags);
    if (machine.running) {
      throw new Violation('procedure', `${machine.name} restores the backup although its cluster is running`);
    }
    const { stderr } = machine.process;
    // A failover can add entries to the backup during the restore, which is detected first.
    const evidence = ['still uploading', ...deployment.running.map(({ address }) => address)];
    if (!evidence.some((text) => stderr.includes(text))) {
      throw new Violation(
        'procedure',
        `${machine.name} exits without reporting the running cluster: ${stderr}`,
      );
    }
    await deployment.start([machine]);
  },
};

/** The disk of the store is unmounted for a while. The nodes must report that, and write nothing in its place. */
const storeDisappears: Procedure = {
  name: 'store-disappears',
  without_clients: true,
  precondition: isBackedUp,
  async run(deployment, random) {
    const timeline = await awaitUpload(deployment);
    const [store, unmounted] = [storeOf(deployment), deployment.newPath('unmounted')];
    const has_mount_point = random.chance(0.5);
    deployment.trace(`the store disappears${has_mount_point ? ' and leaves an empty directory' : ''}`);
    renameSync(store, unmounted);
    if (has_mount_point) mkdirSync(store);
    if (random.chance(0.5)) {
      await deployment.stop([await deployment.primary()], 'SIGKILL');
      await deployment.start(deployment.model.members);
      await awaitRecovery(deployment);
    }
    await awaitWrite(deployment, await deployment.primary());
    await within('procedure', 'the primary does not report the missing store', async () => {
      const { backup } = (await deployment.status(await deployment.primary())) ?? {};
      return backup !== undefined && backup.lag_ms > 0 && backup.problems.length > 0;
    });
    if (has_mount_point ? readdirSync(store).length > 0 : existsSync(store)) {
      throw new Violation('procedure', 'a node has written to the path of the missing store');
    }
    deployment.trace('the store returns');
    renameSync(unmounted, store);
    await requireTimeline(deployment, timeline, 'the return of the store');
    await checkBackup.run(deployment, random);
  },
};

export const CONTINUOUS_BACKUP: readonly Procedure[] = [
  enableBackup,
  checkBackup,
  restoreToTime,
  restoreChain('restore-chain', false),
  restoreChain('restore-if-empty-chain', true),
  restoreBesideCluster,
  storeDisappears,
];
