import { deep, EVERY } from '../support/depth.js';
import { FAULT_KINDS, type Fault, type SystemFaults } from '../support/system-faults.js';

export const SWEEP_TIMEOUT_MS = EVERY ? 7_200_000 : 240_000;

/**
 * A trial runs a whole command with hundreds of calls. `npm run test:faults` therefore fails every call only with
 * EIO, and the deep run with every kind of fault.
 */
export async function sweepFaults(
  faults: SystemFaults,
  trial: (fault: Fault) => Promise<void>,
): Promise<void> {
  if (!EVERY) {
    await faults.sweep(trial, { kinds: ['EIO', 'short'], stride: 97 });
    return;
  }
  const others = FAULT_KINDS.filter((kind) => kind !== 'EIO');
  let trials = await faults.sweep(trial, { kinds: others, stride: deep(11, 1) });
  trials += await faults.sweep(trial, { kinds: ['EIO'] });
  console.log(`      ${trials} faults`);
}
