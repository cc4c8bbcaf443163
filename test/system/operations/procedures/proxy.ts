import { errorCode } from '../../../../src/common/errors.js';
import { balancedRequest } from '../../../keep/proxy/balancer.js';
import { Violation } from '../../../support/violation.js';
import type { Deployment } from '../harness/deployment.js';
import { TRANSITION_TIMEOUT_MS } from '../harness/timeouts.js';
import { within } from '../harness/violation.js';
import { awaitRecovery } from '../invariants.js';
import { isHealthySqlite, type Procedure } from './procedure.js';
import { switchoverCommand } from './restarts.js';

const HTTP_MODE = { '--front-mode': 'http', '--front-wait-ms': String(TRANSITION_TIMEOUT_MS) };

/** Writes through a load balancer that checks `/readyz` while `action` runs. Every write must succeed. */
async function withoutFailure(deployment: Deployment, action: () => Promise<void>): Promise<void> {
  const { model } = deployment;
  const backends = model.members.map((machine) => ({
    port: machine.ports.proxy,
    isReady: () => machine.isReady(),
  }));
  const failures: string[] = [];
  const state = { is_done: false };
  const client = async (): Promise<void> => {
    for (let turn = 0; !state.is_done; turn++) {
      const id = model.nextWriteId();
      const outcome = await balancedRequest(backends, turn, { method: 'POST', path: `/${id}` }).then(
        ({ status, body }) => (status === 200 ? undefined : `${status} ${body}`),
        (error: unknown) => errorCode(error as Error),
      );
      if (outcome === undefined) model.acknowledged.add(id);
      else failures.push(outcome);
    }
  };
  const clients = [client(), client()];
  await action().finally(() => (state.is_done = true));
  await Promise.all(clients);
  if (failures.length > 0) {
    throw new Violation('procedure', `${failures.length} writes failed in HTTP mode, first: ${failures[0]}`);
  }
}

/** Enables HTTP mode node by node. A switchover and a rolling restart then fail no request. */
const httpRollingRestart: Procedure = {
  name: 'http-rolling-restart',
  weight: 0.5,
  without_clients: true,
  precondition: (deployment) => isHealthySqlite(deployment) && deployment.model.tolerance > 0,
  async run(deployment, random) {
    const { members } = deployment.model;
    const rollingRestart = async (): Promise<void> => {
      for (const machine of members) {
        await deployment.restart([machine], HTTP_MODE);
        await awaitRecovery(deployment);
        await deployment.primary();
      }
    };
    await rollingRestart();
    const target = random.pick(await deployment.replicas());
    await withoutFailure(deployment, async () => {
      await within('procedure', `${target.name} does not become the primary`, async () => {
        return (await deployment.attempt(...switchoverCommand(deployment, target, target))).code === 0;
      });
      await rollingRestart();
    });
    // In HTTP mode a node is also ready while it holds requests, which the other procedures do not expect.
    await deployment.restart(members);
  },
};

export const PROXY: readonly Procedure[] = [httpRollingRestart];
