import { hasExecuted } from '../../core/clients/responses.js';
import { chosenDecree, isMarkedSkipped } from '../../core/safety/learner.js';
import type { AgentState } from '../../core/state/state.js';
import { VERSIONS_FORMAT } from '../../core/types/configuration.js';
import { isKeyId } from '../../core/types/message.js';
import type { Decree } from '../../core/types/decree.js';
import type { Event } from '../../core/types/event.js';
import { idOfAgent, type AgentIndex, type Entry } from '../../core/types/ids.js';
import { indexOf } from '../../core/types/membership.js';
import { entryOfKey } from '../../core/types/pending-action.js';
import { systemEntryOf } from '../../core/types/system-entry.js';
import type { After } from '../../common/platform.js';
import type { Peers } from '../../cluster/members/peers.js';
import { nextConfiguration } from '../../cluster/members/plan.js';
import type { Application } from '../runtime/application.js';
import type { SentResponses } from '../runtime/divergence/sent-responses.js';
import { classify, frontierOf } from '../common/evidence.js';
import { MAX_WAIT_MS } from './cutover.js';
import type { Skipped } from '../../cluster/member-requests.js';
import { commandTimeout, type CommandTimeout } from '../../cluster/members/command-timeout.js';

/** Interval between checks whether the skip has been chosen. */
const POLL_MS = 10;

export interface SkipsOptions {
  readonly state: AgentState;
  readonly application: Pick<Application, 'summary' | 'hold'>;
  readonly peers: Pick<Peers, 'peerState' | 'whyNotAll' | 'command'>;
  /** Digests of the responses that clients received. */
  readonly sent_responses: SentResponses;
  /**
   * Whether a member's application has ever responded to this entry or a later one; undefined if the member
   * does not reply.
   */
  readonly hasProcessed: (member: AgentIndex, entry: Entry) => Promise<boolean | undefined>;
  /** The result of `frontierOf` for the members' reports. */
  readonly frontier: () => Entry | undefined;
  /** Reads a chosen entry from the journal. */
  readonly read: (entry: Entry) => Promise<Decree>;
  readonly driver: { dispatch(event: Event): void };
  readonly randomHex: (bytes: number) => string;
  readonly after: After;
  readonly now_ms: () => number;
}

/**
 * Implements `paxosd skip`, which logs that an entry that crashes the application is not executed (spec.md,
 * "Skipping an entry").
 *
 * Invariant: a skip needs evidence that no client has received a response to the entry, or else the operator's
 * confirmation. A missing digest is no evidence, because a power failure or a recovery loses digests.
 */
export class Skips {
  readonly #options: SkipsOptions;
  #is_busy = false;
  /** The last entry that `describeSkippable` has read from the journal, or is reading. */
  #loaded: { readonly entry: Entry; decree?: Decree } | undefined;

  constructor(options: SkipsOptions) {
    this.#options = options;
  }

  /** Describes an entry that a skip would discard. Undefined unless it is known to be unanswered. */
  describeSkippable(entry: Entry): string | undefined {
    const { state, sent_responses, frontier } = this.#options;
    if (classify(entry, sent_responses.get(entry), frontier()) !== 'unanswered') return undefined;
    const decree = hasExecuted(state, entry) ? undefined : (chosenDecree(state, entry) ?? this.#load(entry));
    return decree && describeEntry(decree);
  }

  #load(entry: Entry): Decree | undefined {
    if (this.#loaded?.entry === entry) return this.#loaded.decree;
    const loaded: { readonly entry: Entry; decree?: Decree } = { entry };
    this.#loaded = loaded;
    this.#options.read(entry).then(
      (decree) => (loaded.decree = decree),
      () => (this.#loaded = undefined),
    );
    return undefined;
  }

  /**
   * Resolves to an error message if refused, or to undefined if leadership has moved and the client must
   * retry.
   */
  async skip(entry: Entry, accepts_loss = false): Promise<Skipped | CommandTimeout | string | undefined> {
    const { state, application } = this.#options;
    if (isMarkedSkipped(state.learner, entry)) return { entry };
    const refusal = this.#whyNot(entry);
    if (refusal !== undefined) return refusal;
    this.#is_busy = true;
    // Stop the application. Otherwise it could get past the entry now and a client would receive the
    // response.
    const release = application.hold();
    try {
      const decree = chosenDecree(state, entry) ?? (await this.#options.read(entry).catch(() => undefined));
      const discarded = decree === undefined ? 'an entry that cannot be read' : describeEntry(decree);
      const reason =
        (await this.#whyExecuted(entry)) ??
        (accepts_loss ? undefined : await this.#whyInDoubt(entry, discarded));
      return reason ?? (await this.#log(entry, discarded));
    } finally {
      release();
      this.#is_busy = false;
    }
  }

  #whyNot(entry: Entry): string | undefined {
    const { state, application, peers, sent_responses } = this.#options;
    const { summary } = application;
    const failing = 'failing_entry' in summary ? summary.failing_entry : null;
    if (this.#is_busy) return 'another entry is being skipped; try again';
    if (failing === null) {
      return (
        "an entry can be skipped only after the leader's application has crashed " +
        `at it three times in a row, which has not happened at entry ${entry}`
      );
    }
    if (failing !== entry) return `the application crashes at entry ${failing}, not at entry ${entry}`;
    if (hasExecuted(state, entry) || sent_responses.get(entry) !== 0) {
      return `clients have received a response to entry ${entry}; start the program that produced it, or fix this one`;
    }
    return peers.whyNotAll(VERSIONS_FORMAT);
  }

  /** Why some member's application may have executed the entry; undefined if none has. */
  async #whyExecuted(entry: Entry): Promise<string | undefined> {
    const { state, peers, hasProcessed } = this.#options;
    const { members } = state.learner.membership;
    const others = members.filter(({ id, role }) => role !== 'gone' && id !== idOfAgent(state.config.self));
    const found = others.map(async (member) => {
      const index = indexOf(member);
      const { is_present, saved = 0 } = peers.peerState(index);
      const is_past = saved > entry || (is_present ? await hasProcessed(index, entry) : undefined);
      // The query is a current report about this entry. The member's application crashes there, like the
      // local one, unless the reply shows otherwise.
      const report = { is_reachable: is_past !== undefined, is_current: true, may_respond: false };
      const frontier = frontierOf([{ ...report, unanswered_from: is_past === true ? undefined : entry }]);
      if (classify(entry, 0, frontier) === 'unanswered') return undefined;
      return report.is_reachable
        ? `the application on member ${member.id} has already processed entry ${entry}; ` +
            "fix the other members' program, or start them with the one that it runs"
        : `member ${member.id} may have executed entry ${entry}: start it, or restart all nodes with a fixed ` +
            'application and follow the advice in /readyz. If it is lost, remove it first';
    });
    return (await Promise.all(found)).find((why) => why !== undefined);
  }

  /** The reports of a new term arrive with the next greetings, so this waits for them. */
  async #whyInDoubt(entry: Entry, discarded: string): Promise<string | undefined> {
    const { frontier, peers, now_ms } = this.#options;
    const end_ms = now_ms() + MAX_WAIT_MS;
    while (frontier() === undefined && now_ms() < end_ms) await this.#pause();
    if (classify(entry, 0, frontier()) === 'unanswered') return undefined;
    return (
      `cannot skip entry ${entry}, ${discarded}: it may have been executed before a node crashed, was removed or ` +
      'was restored. A skip could then lose an acknowledged write, and change the results of later ones. Fix the ' +
      `application or its machine, or accept that: ${peers.command(`skip ${entry} --accept-loss ${entry}`)}`
    );
  }

  async #log(skip: Entry, discarded: string): Promise<Skipped | CommandTimeout | string | undefined> {
    const { state, driver, randomHex, now_ms } = this.#options;
    const { learner, proposer } = state;
    const round = proposer.term?.round;
    const end_ms = now_ms() + MAX_WAIT_MS;
    while (now_ms() < end_ms && proposer.term !== undefined && proposer.term.round === round) {
      // The core ignores the repeated proposal unless another configuration entry was logged first.
      const configuration = { ...nextConfiguration(learner, randomHex), format: VERSIONS_FORMAT, skip };
      driver.dispatch({ type: 'configure', configuration });
      await this.#pause();
      if (isMarkedSkipped(learner, skip)) return { entry: skip, discarded };
    }
    if (proposer.term?.round !== round) return undefined;
    return commandTimeout('the skip', 'try again');
  }

  #pause(): Promise<void> {
    return new Promise((resolve) => {
      this.#options.after(POLL_MS, resolve);
    });
  }
}

/** Says what an entry is, without its value, which may be secret. */
export function describeEntry(decree: Decree): string {
  const { of, outcome } = systemEntryOf(decree) ?? {};
  if (isKeyId(decree.id)) return 'a request with an idempotency key';
  if (of === undefined) return `request ${decree.no} of session ${decree.id}`;
  const origin = `that entry ${entryOfKey(of)} requested`;
  return outcome === undefined
    ? `an alarm or the deadline of a call ${origin}`
    : `the result "${outcome}" of a call ${origin}`;
}
