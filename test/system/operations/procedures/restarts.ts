import type { Deployment } from '../harness/deployment.js';
import type { Machine } from '../harness/machine.js';
import { within } from '../harness/violation.js';
import { isHealthy, isInstalled, pickSignal, type Procedure } from './procedure.js';

/** The command that makes `target` the primary (`--keep`) or the leader (`--app`). */
export function switchoverCommand({ options }: Deployment, target: Machine, via: Machine): string[] {
  return [options.mode === 'keep' ? 'move-program' : 'transfer-leader', target.address, '--ask', via.address];
}

const switchover: Procedure = {
  name: 'switchover',
  suits_pair: true,
  precondition: isHealthy,
  async run(deployment, random) {
    const target = random.pick(await deployment.replicas());
    const command = switchoverCommand(deployment, target, random.pick(deployment.model.members));
    await within('procedure', `${target.name} does not become the primary`, async () => {
      const { code } = await deployment.attempt(...command);
      return code === 0 && (await deployment.findPrimary()) === target;
    });
  },
};

const restartPrimary: Procedure = {
  name: 'restart-primary',
  suits_pair: true,
  precondition: isInstalled,
  async run(deployment, random) {
    await deployment.restart([(await deployment.findPrimary()) ?? random.pick(deployment.model.members)]);
  },
};

const fullRestart: Procedure = {
  name: 'full-restart',
  suits_pair: true,
  precondition: isInstalled,
  async run(deployment, random) {
    await deployment.stop(deployment.model.members, pickSignal(random));
    await deployment.start(deployment.model.members);
  },
};

export const RESTARTS: readonly Procedure[] = [switchover, restartPrimary, fullRestart];
