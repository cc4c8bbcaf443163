import type { SeededRandom } from '../../../support/random.js';
import { BUILD_UNDER_TEST } from '../harness/builds.js';
import type { Deployment } from '../harness/deployment.js';

/** One step of a run: a documented procedure or an operator's mistake. The invariants are checked after it. */
export interface Procedure {
  /** Identifies the procedure in reports and in `--steps`. */
  readonly name: string;
  /** Relative probability among the procedures whose precondition holds. The default is 1. */
  readonly weight?: number;
  /** Suspends the client that otherwise writes during the step. */
  readonly without_clients?: true;
  /** Whether it may run on two full machines. Other procedures assume at least three. */
  readonly suits_pair?: true;
  /** Must not depend on timing or on which node leads, so that a seed always selects the same steps. */
  precondition(deployment: Deployment): boolean;
  /** Acts on the deployment and applies the effect to `deployment.model`. */
  run(deployment: Deployment, random: SeededRandom): Promise<void>;
}

export function isInstalled({ model }: Deployment): boolean {
  return model.members.length > 0;
}

/** The build under test is installed, and no mistake is outstanding. */
export function isHealthy(deployment: Deployment): boolean {
  return isInstalled(deployment) && deployment.build === BUILD_UNDER_TEST && !deployment.model.mistake;
}

export function isHealthySqlite(deployment: Deployment): boolean {
  return isHealthy(deployment) && deployment.options.mode === 'keep';
}

export function pickSignal(random: SeededRandom): 'SIGTERM' | 'SIGKILL' {
  return random.pick(['SIGTERM', 'SIGKILL'] as const);
}
