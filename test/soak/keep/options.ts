/** The flags of `npm run soak:keep`, which `main.ts` describes. */
export interface Options {
  readonly minutes: number;
  readonly seed: number;
  readonly volumeMib: number;
  readonly upgradeFrom?: string;
  readonly leaderTimeoutMs?: number;
  readonly faults?: string;
}
