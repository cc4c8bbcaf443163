import { pocketbase } from './pocketbase.js';
import { streams } from './streams.js';

export const WORKLOADS = { streams, pocketbase };

/** The flags of `npm run seeded -- soak-keep`, which `seeded.ts` describes. */
export interface Options {
  readonly minutes: number;
  readonly program: keyof typeof WORKLOADS;
  readonly seed: number;
  readonly volumeMib: number;
  readonly upgradeFrom?: string;
  readonly leaderTimeoutMs?: number;
  readonly faults?: string;
}
