import { deep, EVERY } from '../support/depth.js';
import { FAULT_KINDS, type Fault, type SystemFaults } from '../support/system-faults.js';
import { SEED } from '../system/faults/support/random.js';

export const SWEEP_TIMEOUT_MS = EVERY ? 7_200_000 : 240_000;

/**
 * A trial runs a whole command with hundreds of calls, so failing every call takes hours. Only the deep run does
 * that. `npm run test:faults` takes a sample that its seed selects, and CI a small, fixed one.
 */
export async function sweepFaults(
  faults: SystemFaults,
  trial: (fault: Fault) => Promise<void>,
): Promise<void> {
  if (!EVERY) {
    await faults.sweep(trial, { kinds: ['EIO', 'short'], stride: 97 });
    return;
  }
  console.log(`      FAULTS_SEED=${SEED}`);
  const others = FAULT_KINDS.filter((kind) => kind !== 'EIO');
  let trials = await faults.sweep(trial, { kinds: others, stride: deep(41, 1), offset: SEED });
  trials += await faults.sweep(trial, { kinds: ['EIO'], stride: deep(11, 1), offset: SEED });
  console.log(`      ${trials} faults`);
}
