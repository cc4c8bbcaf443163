import { hasExecuted } from '../../core/clients/responses.js';
import { isMarkedSkipped } from '../../core/safety/learner.js';
import type { AgentState } from '../../core/state/state.js';
import { VERSIONS_FORMAT } from '../../core/types/configuration.js';
import type { Event } from '../../core/types/event.js';
import { idOfAgent, type AgentIndex, type Entry } from '../../core/types/ids.js';
import { indexOf } from '../../core/types/membership.js';
import type { After } from '../../common/platform.js';
import type { Peers } from '../../cluster/members/peers.js';
import { nextConfiguration } from '../../cluster/members/plan.js';
import type { Application } from '../runtime/application.js';
import type { SentResponses } from '../runtime/divergence/sent-responses.js';
import { classify, frontierOf } from '../common/evidence.js';
import { MAX_WAIT_MS } from './cutover.js';
import { commandTimeout, type CommandTimeout } from '../../cluster/members/command-timeout.js';

/** Interval between checks whether the skip has been chosen. */
const POLL_MS = 10;

export interface SkipsOptions {
  readonly state: AgentState;
  readonly application: Pick<Application, 'summary' | 'hold'>;
  readonly peers: Pick<Peers, 'peerState' | 'whyNotAll'>;
  /** Digests of the responses that clients received. */
  readonly sent_responses: SentResponses;
  /**
   * Whether a member's application has ever responded to this entry or a later one; undefined if the member
   * does not reply.
   */
  readonly hasProcessed: (member: AgentIndex, entry: Entry) => Promise<boolean | undefined>;
  readonly driver: { dispatch(event: Event): void };
  readonly randomHex: (bytes: number) => string;
  readonly after: After;
  readonly now_ms: () => number;
}

/**
 * Implements `paxosd skip`, which logs that an entry that crashes the application is not executed (spec.md,
 * "Skipping an entry").
 */
export class Skips {
  readonly #options: SkipsOptions;
  #is_busy = false;

  constructor(options: SkipsOptions) {
    this.#options = options;
  }

  /**
   * Resolves to an error message if refused, or to undefined if leadership has moved and the client must
   * retry.
   */
  async skip(entry: Entry): Promise<{ readonly entry: Entry } | CommandTimeout | string | undefined> {
    const { state, application } = this.#options;
    if (isMarkedSkipped(state.learner, entry)) return { entry };
    const refusal = this.#whyNot(entry);
    if (refusal !== undefined) return refusal;
    this.#is_busy = true;
    // Stop the application. Otherwise it could get past the entry now and a client would receive the
    // response.
    const release = application.hold();
    try {
      return (await this.#whyExecuted(entry)) ?? (await this.#log(entry));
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
            'application and follow the advice in /readyz. If you remove that member and then skip the ' +
            'entry, a request that it has acknowledged can be lost';
    });
    return (await Promise.all(found)).find((why) => why !== undefined);
  }

  async #log(skip: Entry): Promise<{ readonly entry: Entry } | CommandTimeout | string | undefined> {
    const { state, driver, randomHex, now_ms } = this.#options;
    const { learner, proposer } = state;
    const round = proposer.term?.round;
    const end_ms = now_ms() + MAX_WAIT_MS;
    while (now_ms() < end_ms && proposer.term !== undefined && proposer.term.round === round) {
      // The core ignores the repeated proposal unless another configuration entry was logged first.
      const configuration = { ...nextConfiguration(learner, randomHex), format: VERSIONS_FORMAT, skip };
      driver.dispatch({ type: 'configure', configuration });
      await this.#pause();
      if (isMarkedSkipped(learner, skip)) return { entry: skip };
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
