/** Counts faults, elections and coverage events. */
export class Counters {
  readonly counts = new Map<string, number>();

  add(name: string, by = 1): void {
    this.counts.set(name, (this.counts.get(name) ?? 0) + by);
  }

  most(name: string, value: number): void {
    this.counts.set(name, Math.max(this.counts.get(name) ?? 0, value));
  }

  get(name: string): number {
    return this.counts.get(name) ?? 0;
  }

  merge(other: Counters): void {
    for (const [name, count] of other.counts) {
      if (name.startsWith('most ')) this.most(name, count);
      else this.add(name, count);
    }
  }
}

/** Coverage events. A set of runs fails if one of them never occurs. */
export const SOMETIMES = [
  'leader change with a tail not chosen',
  'no-op proposed',
  'old value proposed again',
  'torn tail dropped',
  'duplicate answered from the table',
  'Nack sent',
  'votes and proposals read as they came',
  'AcceptRequests written without being read',
  'ClientRequests read as they came',
  'entries accepted as one',
  'votes for long values',
  'catch-up finished',
  'commit at a round above 0',
  'leaders found gone',
  'leads handed over',
  'leads handed over in vain',
  'requests redirected for good',
  'step-down for a silent disk',
  'damaged journal refused',
  'died in recovery',
  'died at a file operation',
  'segment begun',
  'entries loaded',
  'hostile datagrams',
  'sessions taken over',
  'reply: number-reused',
  'reads answered off the log',
  'reads answered through the log',
  'reads answered without a session',
  'reads of an older state',
  'news of watched reads',
  'reads at any node, with voters changed and logs cut',
  'voters have changed',
  'members that joined late',
  'members removed for good',
  'nodes updated from the first release',
  'refused while a node is of the first release',
  'snapshots made',
  'snapshots copied',
  'snapshots taken over',
  'journals compacted',
  'lives that began with a snapshot',
  'died while a snapshot was made',
  'snapshots: snapshot-damaged',
  'fault: a file of a snapshot is refused',
  'versions that have taken over',
  'entries passed over',
  'fault: clock',
  'alarms heard',
] as const;

/** This many seeds cover every event in SOMETIMES. */
export const ENOUGH_SEEDS = 100;

/** The coverage events that never occurred. Empty for fewer than ENOUGH_SEEDS runs. */
export function unseen(counters: Counters, runs: number): string[] {
  return runs < ENOUGH_SEEDS ? [] : SOMETIMES.filter((name) => counters.get(name) === 0);
}
