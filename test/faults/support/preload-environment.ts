import { PROJECT } from '../../support/process.js';

/** Environment variables that make `preload.ts` part of a node, and tell it what to do there. */
export function preloadEnvironment(faults: Readonly<Record<string, string>>): Record<string, string> {
  const preload = 'test/faults/support/preload.js';
  const options =
    'FAULT_MUTANTS' in faults
      ? `--conditions=instrumented --import=${PROJECT}dist/instrumented/${preload}`
      : `--import=${PROJECT}dist/${preload}`;
  return { ...faults, NODE_OPTIONS: options };
}

/** The same as a command prefix, for a single life of a node. */
export function preloadPrefix(faults: Readonly<Record<string, string>>): string[] {
  return ['env', ...Object.entries(preloadEnvironment(faults)).map(([name, value]) => `${name}=${value}`)];
}
