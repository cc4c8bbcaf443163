import { PROJECT } from '../../../support/process.js';

/** Environment variables that load `preload.ts` into a node and configure its faults. */
export function preloadEnvironment(faults: Readonly<Record<string, string>>): Record<string, string> {
  const preload = 'test/system/faults/support/preload.js';
  const options =
    'FAULT_MUTANTS' in faults
      ? `--conditions=instrumented --import=${PROJECT}dist/instrumented/${preload}`
      : `--import=${PROJECT}dist/${preload}`;
  return { ...faults, NODE_OPTIONS: options };
}

/** The same as a command prefix, for one incarnation of a node. */
export function preloadPrefix(faults: Readonly<Record<string, string>>): string[] {
  return ['env', ...Object.entries(preloadEnvironment(faults)).map(([name, value]) => `${name}=${value}`)];
}
