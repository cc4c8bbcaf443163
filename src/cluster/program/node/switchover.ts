import { formatAddress } from '../../../core/types/address.js';
import type { Member } from '../../../core/types/membership.js';
import { phaseOf } from '../program-phase.js';
import { primaryAmong, rankOf, type ReplicationMember } from '../program-status.js';

/** The next primary, and the session in which it will log the program's changes. */
export interface SwitchoverTarget {
  readonly node: number;
  readonly session: number;
}

export type SwitchoverOutcome =
  | { readonly ok: true; readonly member: number }
  /** `is_timeout`: the target may still become the primary. */
  | { readonly ok: false; readonly text: string; readonly is_timeout?: true };

/** The result of an abrupt switchover, once the program has been killed. */
export type CrashResult =
  /** `outage_ms`: from the kill until the program first accepted connections on the target. */
  | { readonly member: number; readonly outage_ms: number }
  /** Why the program does not serve on the target. */
  | { readonly failure: string };

export type CrashOutcome =
  | { readonly ok: true; readonly answer: CrashResult }
  | (SwitchoverOutcome & { readonly ok: false });

/**
 * Returns the member `wanted` if it is eligible. Without `wanted`, chooses by `rankOf` and then by lag. The
 * member `excluded` is never chosen.
 */
export function chooseSwitchoverTarget(
  members: readonly Member[],
  reports: readonly ReplicationMember[],
  excluded: number | undefined,
  wanted: number | undefined,
): (SwitchoverTarget & { readonly ok: true }) | { readonly ok: false; readonly text: string } {
  const others = members.filter(({ id, role }) => id !== excluded && role !== 'gone');
  const candidates = others.filter(({ id }) => wanted === undefined || id === wanted);
  const reasons = candidates.flatMap((member) => whyNoTarget(member, reports) ?? []);
  const [best] = reports
    .filter(({ node }) =>
      candidates.some((member) => member.id === node && whyNoTarget(member, reports) === undefined),
    )
    .toSorted((a, b) => rankOf(a) - rankOf(b) || a.behind - b.behind || a.node - b.node);
  if (best !== undefined) return { ok: true, node: best.node, session: best.session };
  return { ok: false, text: reasons.length === 0 ? 'there is no other member' : reasons.join('; ') };
}

/**
 * The target reports a failed start by itself. This limit only ends the wait for one that keeps making
 * progress.
 */
export const MAX_SWITCHOVER_MS = 600_000;

/** The old primary has stopped its program by this time, or never will. */
const STOP_MS = 10_000;

/** After the program's stop timeout, the old primary gets this long to replicate its last commits. */
const LAST_COMMITS_MS = 30_000;

/** The remedy for a switchover that does not finish. */
export const FORCE_ADVICE =
  'To kill the program and discard its unacknowledged writes, run "paxosd move-program" with --force';

/** A program that exits right after it begins to listen has used up its restarts within this time. */
const STEADY_MS = 3_000;

/** Determines whether the program accepts connections on the target of a switchover, and stays there. */
export class SwitchoverMonitor {
  readonly #wanted: number;
  readonly #from: number | undefined;
  readonly #start_ms: number;
  /**
   * How long the current run has served on the target. Pauses do not count, because a paused program cannot
   * exit.
   */
  #served_ms = 0;
  /** The time of the previous poll, if the target was serving then. */
  #serving_at_ms: number | undefined;
  /** The time from the start of the monitor until the current run began to serve on the target. */
  outage_ms = 0;

  /** `from` is the old primary, if it has yet to replicate its last commits. */
  constructor(options: { readonly wanted: number; readonly from?: number; readonly now_ms: number }) {
    this.#from = options.from;
    this.#wanted = options.wanted;
    this.#start_ms = options.now_ms;
  }

  /** Returns undefined while the outcome is open. */
  poll(members: readonly ReplicationMember[], now_ms: number): SwitchoverOutcome | undefined {
    const name = `member ${this.#wanted}`;
    const target = members.find(({ node }) => node === this.#wanted);
    if (target?.is_failing === true) {
      return failed(
        `the program cannot run on ${name}: ${target.problem ?? 'see the log there'}. Another member takes over if it can run the program`,
      );
    }
    if (target?.is_present !== true) {
      const text = `${name} became unreachable during the switchover, so the outcome is unknown. "paxosd members" shows the primary`;
      return { ok: false, text, is_timeout: true };
    }
    const primary = primaryAmong(members)?.node;
    const waited_ms = now_ms - this.#start_ms;
    if (this.#serving_at_ms !== undefined) this.#served_ms += now_ms - this.#serving_at_ms;
    this.#serving_at_ms = phaseOf(target) === 'serving' && primary === this.#wanted ? now_ms : undefined;
    if (primary === this.#wanted) {
      if (this.#served_ms === 0) this.outage_ms = waited_ms;
      if (this.#served_ms < STEADY_MS) return undefined;
      return target.problem === undefined
        ? { ok: true, member: primary }
        : failed(`${name} is now the primary, but ${target.problem}`);
    }
    // Under load, a primary may pause its program more often than every `STEADY_MS`.
    if (phaseOf(target) !== 'paused') this.#served_ms = 0;
    return this.#whyOverdue(members, primary, waited_ms);
  }

  #whyOverdue(
    members: readonly ReplicationMember[],
    primary: number | undefined,
    waited_ms: number,
  ): SwitchoverOutcome | undefined {
    const from = members.find(({ node }) => node === this.#from);
    if (from !== undefined && phaseOf(from) !== 'replica' && (primary ?? from.node) === from.node) {
      if (waited_ms <= LAST_COMMITS_MS) return undefined;
      const text =
        `the switchover has not finished, because member ${from.node} is still replicating its last writes. ` +
        `It continues in the background. ${FORCE_ADVICE}`;
      return { ok: false, text, is_timeout: true };
    }
    if (primary !== undefined && waited_ms > STOP_MS) {
      return failed(`the switchover did not complete: the primary is member ${primary}`);
    }
    if (waited_ms <= MAX_SWITCHOVER_MS) return undefined;
    return failed(
      `the program has not accepted a connection on member ${this.#wanted} within ${MAX_SWITCHOVER_MS / 1_000} s; see the log there`,
    );
  }
}

function failed(text: string): SwitchoverOutcome {
  return { ok: false, text };
}

function whyNoTarget(
  { id, role, address }: Member,
  reports: readonly ReplicationMember[],
): string | undefined {
  const name = `member ${id}`;
  if (role !== 'voter') return `${name} is not a voter, and only has a copy`;
  const report = reports.find(({ node }) => node === id);
  if (report === undefined) {
    return `${name} does not replicate the program: start it at ${formatAddress(address)} with the same --run, --keep and --front`;
  }
  if (!report.is_present) return `${name} is unreachable: restart it at ${formatAddress(address)}`;
  if (report.is_failing) return `${name} cannot become the primary: ${report.problem ?? 'see the log there'}`;
  return report.session === 0 ? `${name} is still starting: try again in a moment` : undefined;
}
