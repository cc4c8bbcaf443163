/** Reports whether a service that was started again really serves. `systemctl start` does not show that. */
import { setTimeout as pause } from 'node:timers/promises';
import { readProperties } from '../derive/unit.js';
import { portsOfUnit } from './machine.js';

const POLL_MS = 500;

/** A slower service is reported as not listening yet. It continues to start. */
const START_TIMEOUT_MS = 30_000;

export interface ServiceState {
  /** The unit's `ActiveState`. */
  readonly state: string;
  readonly ports: readonly number[];
}

/**
 * Whether the service has all of its listeners. Only their number is compared with the `expected` ports, because
 * the user may have moved the program to another port in preparation for the proxy.
 */
export function isServing({ state, ports }: ServiceState, expected: readonly number[]): boolean {
  return state === 'active' && ports.length >= Math.max(1, expected.length);
}

/** Resolves once the service listens, has stopped for good, or has used up its time. */
export async function awaitService(id: string, expected: readonly number[]): Promise<ServiceState> {
  const end_ms = performance.now() + START_TIMEOUT_MS;
  for (;;) {
    const ports = await portsOfUnit(id);
    const { ActiveState: state = '' } = await readProperties(id);
    const has_stopped = state === 'failed' || state === 'inactive';
    if (isServing({ state, ports }, expected) || has_stopped || performance.now() >= end_ms) {
      return { state, ports };
    }
    await pause(POLL_MS);
  }
}

/** Returns sentences that start with the unit's name. */
export function restorationText(
  id: string,
  { state, ports }: ServiceState,
  expected: readonly number[],
): string {
  if (state !== 'active' || ports.length === 0) {
    const finding = state === 'active' ? 'does not listen on any port' : `its state is "${state}"`;
    return `${id} is DOWN: it was started again on its own files, but ${finding}. See "journalctl -u ${id}".`;
  }
  const restored = `${id} was restored: it runs on its own files, and listens on port ${ports.join(', ')}.`;
  const lost = expected.filter((port) => !ports.includes(port));
  if (lost.length === 0) return restored;
  return `${restored} It no longer listens on port ${lost.join(', ')}. If you have edited its configuration, revert that.`;
}
