/**
 * The latest failovers of the managed program, for the status. The member that promotes a successor records
 * the failover. Every member repeats the records in its greetings, so they survive as long as one node keeps
 * running.
 */

/** The primary is replaced for one of these once its stalls add up to the grace period. */
const STALL_CAUSES = ['silent', 'isolated', 'blocked'] as const;
export type StallCause = (typeof STALL_CAUSES)[number];

const FAILOVER_CAUSES = [...STALL_CAUSES, 'exited', 'restarted', 'failed', 'removed', 'slow'] as const;
export type FailoverCause = (typeof FAILOVER_CAUSES)[number];

export function isStall(cause: string): boolean {
  return STALL_CAUSES.some((known) => known === cause);
}

export interface Failover {
  /** The epoch that it began. */
  readonly epoch: number;
  /** The member IDs of the former and the new primary. */
  readonly from: number;
  readonly to: number;
  /** A `FailoverCause`, or a code of a later release. */
  readonly cause: string;
  /** The time of the promotion, in Unix milliseconds. */
  readonly at_ms: number;
  /** How long the former primary had stalled by then. */
  readonly waited_ms: number;
  /**
   * The time without a serving program; absent until one serves, or if the promoting member has restarted.
   */
  readonly outage_ms?: number | undefined;
}

/** Enough to recognize recurring failovers, and short enough for every greeting. */
export const MAX_FAILOVERS = 3;

/** Each completes "node 2 …". */
const CAUSE_TEXTS: Readonly<Record<FailoverCause, string>> = {
  silent: 'did not respond',
  isolated: 'had no working links to a majority',
  blocked: 'could not commit',
  exited: 'exited',
  restarted: 'restarted',
  failed: 'reported a failure',
  removed: 'was no longer a voter',
  slow: 'was too slow for its clients',
};

export function secondsText(ms: number): string {
  return `${(ms / 1_000).toFixed(1)} s`;
}

/** Formats `node 1 did not respond for 5.1 s`. */
export function causeText({
  from,
  cause,
  waited_ms,
}: Pick<Failover, 'from' | 'cause' | 'waited_ms'>): string {
  const known = FAILOVER_CAUSES.find((one) => one === cause);
  const text = `node ${from} ${known === undefined ? `failed (${cause})` : CAUSE_TEXTS[known]}`;
  return isStall(cause) ? `${text} for ${secondsText(waited_ms)}` : text;
}

export class FailoverHistory {
  /** Oldest first. */
  records: readonly Failover[] = [];
  /** The `failovers` field of this node's report; undefined if there are none. */
  text: string | undefined;

  /** Adds a record, or completes the one of the same epoch with its outage. */
  add(failover: Failover): void {
    const known = this.records.find(({ epoch }) => epoch === failover.epoch);
    if (known !== undefined && (known.outage_ms !== undefined || failover.outage_ms === undefined)) return;
    this.records = [...this.records.filter((one) => one !== known), failover]
      .sort((a, b) => a.epoch - b.epoch)
      .slice(-MAX_FAILOVERS);
    this.text = this.records.map(formatFailover).join();
  }

  /** Adds the records in another member's report. Ignores malformed ones. */
  merge(text: string | undefined): void {
    if (text === undefined || text === this.text) return;
    for (const item of text.split(',').slice(-MAX_FAILOVERS)) {
      const failover = parseFailover(item);
      if (failover !== undefined) this.add(failover);
    }
  }
}

function formatFailover({ cause, epoch, from, to, at_ms, waited_ms, outage_ms }: Failover): string {
  return [cause, epoch, from, to, at_ms, waited_ms, ...(outage_ms === undefined ? [] : [outage_ms])].join(
    ':',
  );
}

function parseFailover(item: string): Failover | undefined {
  if (!/^[a-z-]{1,20}(:\d{1,15}){5,}$/.test(item)) return undefined;
  const [cause = '', ...numbers] = item.split(':');
  const [epoch = 0, from = 0, to = 0, at_ms = 0, waited_ms = 0, outage_ms] = numbers.map(Number);
  return { epoch, from, to, cause, at_ms, waited_ms, ...(outage_ms !== undefined && { outage_ms }) };
}
