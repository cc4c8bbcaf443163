/**
 * Finds out whether this node's links are the reason why its clients wait (spec.md, "Slow machines").
 *
 * A voter whose clients are delayed starts a trial by raising the trial number in its greetings. Every voter
 * then sends `TRIAL_BYTES` to every other one, and reports the times in its own greetings. All measure at
 * once, so a fault of the whole network affects all results alike. Each delayed node applies `compareLinks`
 * to them, and reports the pace `slow` if it fails two trials in a row.
 *
 * A leader whose link is already full would lose half of it to those transfers. It therefore first lets only the
 * others measure, and takes part in a second trial only if they are much faster than its own work.
 *
 * Invariants:
 *
 * - A cluster whose clients are served promptly sends no trial data.
 * - A node without delayed clients never becomes slow, so a distant replica that harms no client stays ready.
 */
import { agentOfId, idOfAgent, memberId, type AgentIndex } from '../../core/types/ids.js';
import {
  compareLinks,
  compareWork,
  type LinkVerdict,
  type Transfer,
  type Transfers,
} from './link-comparison.js';

/** A request is delayed once it has waited this long. */
export const DELAYED_MS = 1_000;

/** The transfers of a trial are cancelled after this time, and the next trial may begin. */
const TRIAL_MS = 15_000;

/** A failed trial counts if clients were delayed this recently. */
const RECENT_MS = 20_000;

/** If all links are slow, the interval is this multiple of the fastest transfer, which spares them. */
const INTERVAL_PER_TRANSFER = 4;

/** A single failed trial may be due to a pause, so it is repeated at once. */
const FAILURES_WHEN_SLOW = 2;

/**
 * A node remains slow for this long after a failed trial with delayed clients, unless it passes one. It has
 * few clients by then, so nothing else would end the state or the trials.
 */
const SLOW_MS = 60_000;

/** The item of a report whose sender abstains. */
const ABSTAINS = 'full';

export interface LinkTrialsOptions {
  readonly self: AgentIndex;
  readonly voters: () => readonly AgentIndex[];
  readonly quorum: () => number;
  /** Whether the link checks know of no fault in the link to a voter. They deal with a link that has one. */
  readonly isLinked: (peer: AgentIndex) => boolean;
  /** Sends `TRIAL_BYTES`, and returns a function that cancels the transfer. */
  readonly transfer: (peer: AgentIndex, onComplete: () => void) => () => void;
  /** Whether clients that depend on this node are delayed now. */
  readonly isDelayed: () => boolean;
  /** Whether proposals queue up in this node's connections to the voters that it needs. */
  readonly isLinkFull: () => boolean;
  /** See `TrialResults`. */
  readonly roundTrip_ms: () => number;
  /** The total that this process has written to sockets, pipes and files. */
  readonly writtenBytes: () => number;
  readonly now_ms: () => number;
}

/** This node's part in the current trial. */
interface Trial {
  readonly written_bytes: number;
  /** Set if this node abstains: the voters that measure without it. */
  readonly others?: readonly AgentIndex[];
  /** The time of the transfer to each peer; undefined while it is in progress. */
  readonly times_ms: Map<AgentIndex, number | undefined>;
  readonly cancellations: (() => void)[];
  verdict: LinkVerdict;
}

interface TrialReport {
  readonly number: number;
  readonly transfers: Transfers;
  /** Whether the sender neither makes nor wants transfers in this trial. */
  readonly abstains: boolean;
}

export class LinkTrials {
  readonly #options: LinkTrialsOptions;
  /** The last report of each peer whose release takes part in trials. */
  readonly #reports = new Map<AgentIndex, TrialReport>();
  #trial: Trial | undefined;
  #began_ms = -Infinity;
  #interval_ms = TRIAL_MS;
  #delayed_ms = -Infinity;
  #failures = 0;
  #slow_until_ms = -Infinity;
  /** False after an abstention without a verdict, as beside peers of a release before 1.1.0. */
  #may_abstain = true;
  /** The number of the latest trial that this node knows of. */
  number = 0;

  constructor(options: LinkTrialsOptions) {
    this.#options = options;
  }

  get is_slow(): boolean {
    return this.#options.now_ms() < this.#slow_until_ms;
  }

  /** The `trial` field of this node's greetings. */
  get report(): string {
    const abstains = this.#trial?.others !== undefined;
    return formatReport({ number: this.number, transfers: this.#own_transfers, abstains });
  }

  onGreeting(from: AgentIndex, text: string | undefined): void {
    const report = parseReport(text);
    if (report === undefined) return void this.#reports.delete(from);
    this.#reports.set(from, report);
    if (report.number <= this.number) return;
    // Without transfers, the trial has ended before this node heard of it.
    if (report.transfers.size > 0 || report.abstains) return this.#begin(report.number);
    this.stop();
    this.number = report.number;
  }

  /** Call once per greeting interval. */
  tick(): void {
    const { self, voters, isDelayed, isLinkFull, now_ms } = this.#options;
    const is_delayed = isDelayed() && voters().includes(self);
    if (is_delayed) this.#delayed_ms = now_ms();
    const age_ms = now_ms() - this.#began_ms;
    if (age_ms >= TRIAL_MS) this.stop();
    if (age_ms >= this.#interval_ms && (is_delayed || this.is_slow)) {
      this.#begin(this.number + 1, this.#may_abstain && !this.is_slow && isLinkFull());
    } else if (this.#trial?.verdict === 'open') this.#judge(this.#trial);
  }

  stop(): void {
    for (const cancel of this.#trial?.cancellations ?? []) cancel();
    if (this.#trial?.verdict === 'open') this.#failures = 0;
    this.#trial = undefined;
  }

  #begin(number: number, abstains = false): void {
    const { self, voters, isLinked, transfer, writtenBytes, now_ms } = this.#options;
    this.stop();
    this.number = number;
    const began_ms = now_ms();
    this.#began_ms = began_ms;
    this.#interval_ms = TRIAL_MS;
    const peers = voters().filter((voter) => this.#reports.has(voter) && isLinked(voter));
    // The comparison needs a quorum without this node, which a pair never has.
    if (!voters().includes(self) || peers.length < this.#options.quorum()) return;
    this.#may_abstain = !abstains;
    const receivers = abstains ? [] : peers.filter((peer) => !this.#abstains(peer));
    const times_ms = new Map<AgentIndex, number | undefined>(receivers.map((peer) => [peer, undefined]));
    const written_bytes = writtenBytes();
    const cancellations = receivers.map((peer) =>
      transfer(peer, () => times_ms.set(peer, now_ms() - began_ms)),
    );
    this.#trial = {
      written_bytes,
      times_ms,
      cancellations,
      verdict: 'open',
      ...(abstains && { others: peers }),
    };
  }

  #abstains(peer: AgentIndex): boolean {
    const report = this.#reports.get(peer);
    return report?.number === this.number && report.abstains;
  }

  get #own_transfers(): Transfers {
    const age_ms = this.#options.now_ms() - this.#began_ms;
    const transfers = new Map<AgentIndex, Transfer>();
    for (const [peer, ms] of this.#trial?.times_ms ?? []) {
      transfers.set(peer, { ms: Math.round(ms ?? age_ms), is_complete: ms !== undefined });
    }
    return transfers;
  }

  #judge(trial: Trial): void {
    const { self, quorum, roundTrip_ms, writtenBytes, now_ms } = this.#options;
    const transfers = new Map([[self, this.#own_transfers]]);
    for (const [peer, report] of this.#reports) {
      if (report.number === this.number) transfers.set(peer, report.transfers);
    }
    const results = {
      self,
      transfers,
      quorum: quorum(),
      round_trip_ms: roundTrip_ms(),
      written_bytes_per_ms: (writtenBytes() - trial.written_bytes) / (now_ms() - this.#began_ms),
    };
    const verdict = trial.others === undefined ? compareLinks(results) : compareWork(results, trial.others);
    if (verdict === 'needed') return this.#begin(this.number + 1);
    trial.verdict = verdict;
    if (verdict !== 'open') this.#may_abstain = true;
    const times_ms = [...transfers.values()].flatMap((sent) => Array.from(sent.values(), ({ ms }) => ms));
    const fastest_ms = times_ms.length === 0 ? 0 : Math.min(...times_ms);
    this.#interval_ms = Math.max(TRIAL_MS, INTERVAL_PER_TRANSFER * fastest_ms);
    if (trial.verdict === 'slow') this.#onFailure();
    else if (trial.verdict !== 'open') {
      this.#failures = 0;
      this.#slow_until_ms = -Infinity;
    }
  }

  #onFailure(): void {
    const now_ms = this.#options.now_ms();
    const has_harmed = now_ms - this.#delayed_ms < RECENT_MS;
    this.#failures = has_harmed ? this.#failures + 1 : 0;
    if (!has_harmed) return;
    if (this.#failures < FAILURES_WHEN_SLOW && !this.is_slow) return this.#begin(this.number + 1);
    this.#failures = 0;
    this.#slow_until_ms = now_ms + SLOW_MS;
    // The transfers would only take the slow link from the clients.
    this.stop();
  }
}

/** Formats `7,2:130,3:1400+`, in which the transfer to member 3 is still in progress, or `7,full`. */
function formatReport({ number, transfers, abstains }: TrialReport): string {
  const items = Array.from(
    transfers,
    ([peer, { ms, is_complete }]) => `${idOfAgent(peer)}:${ms}${is_complete ? '' : '+'}`,
  );
  return [number, ...(abstains ? [ABSTAINS] : items)].join();
}

/** Ignores items that a later release may add. */
function parseReport(text = ''): TrialReport | undefined {
  const [number = '', ...items] = text.split(',');
  if (!/^\d{1,15}$/.test(number)) return undefined;
  const transfers = new Map<AgentIndex, Transfer>();
  for (const item of items) {
    const [, id, ms, mark] = /^([1-9]\d{0,8}):(\d{1,9})(\+?)$/.exec(item) ?? [];
    if (id === undefined) continue;
    transfers.set(agentOfId(memberId(Number(id))), { ms: Number(ms), is_complete: mark === '' });
  }
  return { number: Number(number), transfers, abstains: items.includes(ABSTAINS) };
}
