/** The oracles of plans with `links` (test/system/faults/README.md, invariant 21). */
import type { AgentState } from '../../../../src/core/state/state.js';
import type { Effect } from '../../../../src/core/types/effect.js';
import type { AgentIndex } from '../../../../src/core/types/ids.js';
import { MessageType, type AcceptRequest } from '../../../../src/core/types/message.js';
import { textOf } from '../../../../src/core/types/value.js';
import { mustHold } from '../report/failure.js';
import type { Links } from '../world/links.js';
import type { Action } from '../world/plan.js';
import type { World } from '../world/world.js';

/** By this time a leader is elected and has its connections. */
export const WARM_UP_MS = 4_000;

/** The envelope of a proposal and its vote, with their packet headers. */
const OVERHEAD_BYTES = 450;

/** A vote repeats a value up to this length. */
const ECHOED_LENGTH = 2_730;

/** The Heartbeats and acknowledgements between the leader and one follower. */
const BACKGROUND_BYTES_PER_MS = 4;

/** The limit on the bytes that are sent, relative to one copy for each follower. */
const MOST_COPIES = { clean: 1.4, lossy: 1.8 };

/** A proposal may be repeated this often before the interval has grown to the configured one. */
const EARLY_COPIES = 8;

/** The longest time for which a follower may miss a committed entry without applying any. */
const MAX_STANDSTILL_MS = 4_000;

/** A leader whose voters have its proposals, but whose votes are lost, steps down within this time. */
export const STEP_DOWN_LIMIT_MS = 6_000;

/** The service resumes within this time after the loss of one member. */
export const RESUME_LIMIT_MS = 8_000;

const POLL_MS = 100;

/** These leave a healthy majority, so they justify no election. */
const HARMLESS: ReadonlySet<Action['kind']> = new Set(['break-streams', 'lose']);

/** Checks that one connection never holds two copies of a proposal. */
export class ProposalsInTransit {
  readonly #names = new Set<string>();

  /** Registers a write. Call the result when the write has arrived. */
  add(lines: Buffer): () => void {
    const proposals = lines.toString('latin1').matchAll(PROPOSAL);
    const names = Array.from(proposals, ([, entry = 0, round = 0]) => `entry ${entry} of round ${round}`);
    for (const name of names) {
      mustHold(
        !this.#names.has(name),
        '21 repeated',
        () => `${name} is written to a connection that holds it`,
      );
      this.#names.add(name);
    }
    return () => {
      for (const name of names) this.#names.delete(name);
    };
  }
}

/** The codec omits an entry or a round of 0. */
const PROPOSAL = new RegExp(
  `^\\{"type":${MessageType.AcceptRequest},[^}]*\\}(?:,"entry":(\\d+))?(?:,"round":(\\d+))?`,
  'gm',
);

interface Totals {
  readonly sent_bytes: number;
  readonly entries: number;
  readonly terms: number;
}

export class LinksChecker {
  /** The first transmission of each proposal to each voter, and the number of its copies. */
  readonly #proposals = new Map<string, { readonly first_ms: number; copies: number }>();
  /** By node: its commit index, and when it was last up to date or advanced. */
  readonly #progress = new Map<number, { readonly committed: number; readonly at_ms: number }>();
  #start: Totals | undefined;

  constructor(
    private readonly world: World,
    private readonly links: Links,
    private readonly states: () => readonly (AgentState | undefined)[],
  ) {}

  /** Whether the plan's only faults are those of the links, or harmless ones. */
  get #is_healthy(): boolean {
    return this.world.plan.actions.every(({ kind }) => HARMLESS.has(kind));
  }

  get #totals(): Totals {
    const { checker, counters } = this.world;
    return { sent_bytes: this.links.sent_bytes, entries: checker.model.length, terms: counters.get('terms') };
  }

  start(): void {
    this.world.schedule.after(WARM_UP_MS, () => {
      this.#start = this.#totals;
      if (this.#is_healthy) this.#poll();
    });
  }

  onEffect(state: AgentState, effect: Effect): void {
    if (effect.type === 'send' && effect.message.type === MessageType.AcceptRequest) {
      this.#onProposal(state, effect.to, effect.message);
    }
  }

  /** Checks that the interval between the copies of the oldest proposal grows. */
  #onProposal({ config }: AgentState, to: AgentIndex, { entry, round, committed }: AcceptRequest): void {
    if (entry !== committed) return;
    const { now_ms } = this.world.schedule;
    const name = `entry ${entry} of round ${round} to node ${to}`;
    const sent = this.#proposals.get(name);
    if (sent === undefined) return void this.#proposals.set(name, { first_ms: now_ms, copies: 0 });
    const age_ms = now_ms - sent.first_ms;
    sent.copies++;
    mustHold(
      sent.copies <= EARLY_COPIES + age_ms / config.retransmit_ms,
      '21 back-off',
      () => `${name} is repeated ${sent.copies} times in ${age_ms.toFixed(0)} ms`,
    );
  }

  #poll(): void {
    const { schedule, plan } = this.world;
    if (schedule.now_ms >= plan.duration_ms) return;
    const { terms, entries } = this.#totals;
    mustHold(terms === this.#start?.terms, '21 election', () => 'an election beside a healthy majority');
    for (const [node, state] of this.states().entries()) {
      if (state === undefined) continue;
      const { committed } = state.learner;
      const last = this.#progress.get(node);
      if (last?.committed !== committed || committed >= entries) {
        this.#progress.set(node, { committed, at_ms: schedule.now_ms });
      } else {
        mustHold(
          schedule.now_ms - last.at_ms < MAX_STANDSTILL_MS,
          '21 standstill',
          () => `node ${node} stays at entry ${committed} of ${entries}`,
        );
      }
    }
    schedule.after(POLL_MS, () => this.#poll());
  }

  /** Checks the bytes per chosen entry. Call at the end of the load. */
  finish(): void {
    const { plan, schedule, checker, counters } = this.world;
    const start = this.#start;
    // A broken connection loses what it holds, and a fault may make a follower fetch any entry.
    if (start === undefined || plan.actions.some(({ kind }) => kind !== 'lose')) return;
    const { sent_bytes, entries } = this.#totals;
    mustHold(entries > start.entries, '21 bytes', () => 'nothing was chosen');
    // The entries in flight at either end have been sent in part.
    const open = plan.clients.count * plan.clients.depth;
    let needed_bytes = (schedule.now_ms - WARM_UP_MS) * BACKGROUND_BYTES_PER_MS;
    for (let entry = Math.max(0, start.entries - open); entry < entries; entry++) {
      const value = textOf(checker.votes.chosen.get(entry)?.decree.value ?? '');
      const is_echoed = value.length <= ECHOED_LENGTH;
      needed_bytes += OVERHEAD_BYTES + Buffer.byteLength(value) * (is_echoed ? 2 : 1);
    }
    const copies = (sent_bytes - start.sent_bytes) / (needed_bytes * (plan.nodes - 1));
    counters.most('most bytes per 100 needed', Math.round(100 * copies));
    mustHold(
      copies <= (plan.links?.loss !== 0 ? MOST_COPIES.lossy : MOST_COPIES.clean),
      '21 bytes',
      () => `the nodes sent ${copies.toFixed(1)} times the necessary bytes`,
    );
  }
}
