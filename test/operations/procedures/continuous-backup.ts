import { join } from 'node:path';
import type { Deployment } from '../harness/deployment.js';
import { poll, Violation, within } from '../harness/violation.js';
import { regrow } from './backups.js';
import { isHealthy, pickSignal, type Procedure } from './procedure.js';

/** More than the accuracy of `--at`. */
const MARGIN_MS = 30;

const storeOf = ({ options }: Deployment): string => join(options.directory, 'continuous-backup');
const isEnabled = ({ common_flags }: Deployment): boolean => common_flags['--backup-to'] !== undefined;

/** Waits until a member reports that the store has every chosen entry. */
async function awaitUpload(deployment: Deployment): Promise<void> {
  await within('procedure', 'the backup does not catch up', async () => {
    const { backup } = (await deployment.status(await deployment.primary())) ?? {};
    return typeof backup?.timeline === 'string' && backup.lag_ms === 0;
  });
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
    await awaitUpload(deployment);
  },
};

/** A backup that reports no lag must be restorable. */
const checkBackup: Procedure = {
  name: 'check-backup',
  without_clients: true,
  precondition: (deployment) => isHealthy(deployment) && isEnabled(deployment),
  async run(deployment) {
    await awaitUpload(deployment);
    const { backup } = (await deployment.status(await deployment.primary())) ?? {};
    const output = await deployment.succeed('backup', '--check', storeOf(deployment));
    const restored = Number(/entries below ([\d,]+)/.exec(output)?.[1]?.replaceAll(',', ''));
    if (!(restored >= (backup?.uploaded ?? 0)))
      throw new Violation(
        'lost-write',
        `${backup?.uploaded} entries are reported as uploaded, but: ${output}`,
      );
  },
};

/** Loses all machines, and restores the state from before the last writes. */
const restoreToTime: Procedure = {
  name: 'restore-to-time',
  weight: 2,
  without_clients: true,
  precondition: (deployment) => isHealthy(deployment) && isEnabled(deployment),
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

export const CONTINUOUS_BACKUP: readonly Procedure[] = [enableBackup, checkBackup, restoreToTime];
