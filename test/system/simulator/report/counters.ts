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
  'duplicate served from the session table',
  'Nack sent',
  'votes and proposals read on the fast path',
  'AcceptRequests written on the fast path',
  'ClientRequests read on the fast path',
  'entries accepted in one vote',
  'proposals sent after they were chosen',
  'votes for long values',
  'catch-up finished',
  'commit at a round above 0',
  'leader exits detected',
  'leadership transfers',
  'leadership transfers failed',
  'requests definitely redirected',
  'step-down for a stalled disk',
  'damaged journal refused',
  'died in recovery',
  'died at a file operation',
  'segment started',
  'entries loaded',
  'hostile datagrams',
  'sessions taken over',
  'reply: number-reused',
  'reads served without the log',
  'reads served through the log',
  'reads served without a session',
  'reads of an older state',
  'watch updates',
  'follower reads after a voter change and compaction',
  'voters have changed',
  'members that joined late',
  'members removed permanently',
  'nodes updated from a basic member',
  'refused while a node is a basic member',
  'snapshots made',
  'snapshots copied',
  'snapshots installed',
  'journals compacted',
  'starts from a snapshot',
  'died while a snapshot was made',
  'snapshots: snapshot-damaged',
  'fault: a file of a snapshot is refused',
  'version cutovers',
  'entries skipped',
  'fault: clock',
  'alarms fired',
] as const;

/** This many seeds, together with a few directed plans, cover every event in SOMETIMES. */
export const ENOUGH_SEEDS = 100;

/** The coverage events that never occurred. Empty for fewer than ENOUGH_SEEDS runs. */
export function unseen(counters: Counters, runs: number): string[] {
  return runs < ENOUGH_SEEDS ? [] : SOMETIMES.filter((name) => counters.get(name) === 0);
}
