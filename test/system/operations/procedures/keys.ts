import type { Deployment } from '../harness/deployment.js';
import type { Flags } from '../harness/machine.js';
import { within } from '../harness/violation.js';
import { awaitRecovery, checkInvariants } from '../invariants.js';
import { isHealthy, type Procedure } from './procedure.js';

/** Nodes reload their key file every ten seconds, so this step is slow and has a low weight. */
const rotateKey: Procedure = {
  name: 'rotate-key',
  weight: 0.7,
  precondition: (deployment) => isHealthy(deployment) && deployment.token !== undefined,
  async run(deployment, random) {
    const { members } = deployment.model;
    const old_token = deployment.token;
    const old_key = await within('recovery', 'the status names no key', async () => {
      return (await deployment.status(members[0]!))?.security?.key ?? undefined;
    });
    await deployment.succeed('key', 'rotate', deployment.key_file);
    for (const machine of members) deployment.copyKeyTo(machine);
    for (const machine of members) {
      await within('procedure', `${machine.name} does not load the new key`, async () => {
        return ((await deployment.status(machine))?.security?.key ?? old_key) !== old_key;
      });
    }
    await deployment.issueClientFile();

    await deployment.succeed('key', 'rotate', '--finish', deployment.key_file);
    for (const machine of members) deployment.copyKeyTo(machine);
    // The restarts in this check mix nodes that have dropped the old key with nodes that still have it.
    await checkInvariants(deployment, random);
    for (const machine of members) {
      await within('procedure', `${machine.name} still accepts a token of the old key`, async () => {
        return (await machine.request('/status', { token: old_token })).status === 401;
      });
    }
  },
};

async function rollingRestart(deployment: Deployment, flags: Flags): Promise<void> {
  for (const machine of deployment.model.members) {
    await deployment.restart([machine], flags);
    await awaitRecovery(deployment);
  }
}

/** A running cluster without a key gets one, in two rolling restarts. */
const introduceKey: Procedure = {
  name: 'introduce-key',
  weight: 0.5,
  precondition: (deployment) => isHealthy(deployment) && deployment.token === undefined,
  async run(deployment) {
    await deployment.succeed('key', 'new', deployment.key_file);
    for (const machine of deployment.model.members) deployment.copyKeyTo(machine);
    await deployment.issueClientFile();
    await rollingRestart(deployment, { '--plain': 'all', '--anonymous': 'write' });
    await rollingRestart(deployment, {});
  },
};

export const KEYS: readonly Procedure[] = [rotateKey, introduceKey];
