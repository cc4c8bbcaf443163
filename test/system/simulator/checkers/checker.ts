import { recover } from '../../../../src/core/agent.js';
import { configurationOf } from '../../../../src/core/types/configuration.js';
import { isNoOp, sameDecree, type Decree, type Request } from '../../../../src/core/types/decree.js';
import type { ClientReply } from '../../../../src/core/types/effect.js';
import { agentIndex, entry as entryOf, type AgentIndex, type Entry } from '../../../../src/core/types/ids.js';
import { chosenDecree } from '../../../../src/core/safety/learner.js';
import { MAX_VOTED_LENGTH } from '../../../../src/core/types/limits.js';
import { memberAt } from '../../../../src/core/types/membership.js';
import { MessageType, type PeerMessage } from '../../../../src/core/types/message.js';
import type { JournalRecord } from '../../../../src/core/types/record.js';
import { textOf } from '../../../../src/core/types/value.js';
import type { AgentState } from '../../../../src/core/state/state.js';
import type { Counters } from '../report/counters.js';
import { mustHold } from '../report/failure.js';
import type { Trace } from '../report/trace.js';
import { Tables, type JournalStart } from './compaction.js';
import { ExpectedCalls } from './calls.js';
import { LogModel } from './model.js';
import type { Rules } from './program.js';
import { Promotions } from './promotions.js';
import { Times } from './times.js';
import { show, Votes } from './votes.js';

/** Journals with up to this many records are recovered twice, and the results compared. */
const RECOVERED_TWICE_RECORDS = 2_000;

interface Seen {
  committed: number;
  chosen: number;
}

/** The checker's view of a node. */
export interface CheckedNode {
  readonly index: number;
  /** The state of its core while a process runs. */
  readonly state: AgentState | undefined;
}

/** Checks the numbered invariants of test/system/faults/README.md across all nodes and their history. */
export class Checker {
  nodes: readonly CheckedNode[] = [];
  /** The node that is a basic member, if any. */
  older = (): number | undefined => undefined;
  readonly votes: Votes;
  readonly model: LogModel;
  readonly times = new Times();
  readonly promotions = new Promotions();
  /** The true time; undefined if a majority of the clocks may be wrong. */
  right_ms = (): number | undefined => undefined;
  readonly #tables: Tables;
  readonly #counters: Counters;
  readonly #trace: Trace;
  /** Round → its proposer, and entry → decree, over all AcceptRequests ever sent. */
  readonly #proposals = new Map<number, { readonly owner: number; readonly decrees: Map<number, Decree> }>();
  readonly #seen = new WeakMap<AgentState, Seen>();
  /** The highest round in which any node has led. */
  #last_term = -1;
  /** Whether the log records that all nodes support the current format. */
  #is_agreed = false;
  /** Changes of voters counted so far. */
  #generation = 0;
  /** Node → the last entry whose result it has shown to a client, in any incarnation. */
  readonly #revealed = new Map<number, number>();

  /** `nodes` of the `machines` are voters initially. */
  readonly calls = new ExpectedCalls();
  /** Whether every node knows its application's version from the start. */
  requires_name = false;
  /** Called when a client is sent the response to a write. */
  onAcknowledged: () => void = () => undefined;

  constructor(
    nodes: number,
    has_app: boolean,
    counters: Counters,
    trace: Trace,
    machines = nodes,
    rulesOf?: (version: string | undefined) => Rules | undefined,
  ) {
    this.#counters = counters;
    this.#trace = trace;
    this.model = new LogModel(has_app, rulesOf);
    this.votes = new Votes(nodes, (entry, decree, round) => this.#onChosen(entry, decree, round), machines);
    this.#tables = new Tables(this.votes.chosen);
  }

  #onChosen(entry: number, decree: Decree, round: number): void {
    this.#trace.note('chosen', entry, round, show(decree));
    this.#counters.add('entries chosen');
    if (round > 0) this.#counters.add('commit at a round above 0');
    if (isNoOp(decree)) this.#counters.add('no-op chosen');
    this.#checkReleases(entry, decree);
    this.calls.onChosen(decree);
    for (; this.#generation < this.votes.generation; this.#generation++) {
      this.#counters.add('voters have changed');
    }
    for (;;) {
      const next = this.votes.chosen.get(this.model.length);
      if (next === undefined) return;
      const { changes } = this.model.responses;
      this.times.fold(next.decree, this.right_ms());
      const entry = this.model.length;
      this.model.fold(next.decree, this.votes.applicationAt(entry), this.times.of(entry));
      if (next.decree.id === 0 && this.model.outcome(entry)?.executed === true) {
        this.#counters.add('alarms fired');
      }
      if (this.model.responses.changes > changes) this.#counters.add('version cutovers');
      if (this.votes.applicationAt(entry)?.skip !== undefined) this.#counters.add('entries skipped');
    }
  }

  /**
   * The first configuration entry enables formats that a basic member cannot read, so such a
   * member must be leaving.
   */
  #checkReleases(entry: number, decree: Decree): void {
    const configuration = this.#is_agreed ? undefined : configurationOf(decree);
    if (configuration === undefined) return;
    this.#is_agreed = true;
    const older = this.older();
    const stays =
      older !== undefined &&
      (configuration.list === undefined ||
        memberAt(configuration.list, agentIndex(older))?.leaving === undefined);
    mustHold(
      !stays,
      '14 releases',
      () => `entry ${entry} enables a format that node ${older ?? ''} cannot read`,
    );
  }

  /* --- the disk ----------------------------------------------------------------------------------------- */

  /** `first` is the first entry that this disk provides. */
  onDurable(node: number, records: readonly JournalRecord[], first = 0): void {
    const disk = this.votes.disk(node);
    disk.held = Math.max(disk.held, first);
    for (const record of records) {
      this.votes.fold(node, record);
      if (record.verdict !== 'committed') continue;
      for (; disk.held < record.committed; disk.held++) {
        const is_held = disk.accepted.has(disk.held) || disk.learnt.has(disk.held);
        mustHold(
          is_held,
          '3 durable',
          () => `node ${node} has committed entry ${disk.held} but does not store it`,
        );
      }
    }
  }

  /**
   * Checks a recovered journal: only compacted records may be missing, and unacknowledged ones may have
   * become durable.
   */
  onReadBack(node: number, records: readonly JournalRecord[], beginning: JournalStart): void {
    const unknown = this.votes.disk(node).records.onReadBack(records, beginning);
    this.onDurable(node, unknown, beginning.first);
  }

  /** `again` is a second agent with the same initial state. */
  onRecovered(node: number, state: AgentState, records: readonly JournalRecord[], again: AgentState): void {
    const disk = this.votes.disk(node);
    const { acceptor, proposer, learner } = state;
    const owner = acceptor.promised.owner;
    const same =
      acceptor.promised.round === disk.promised &&
      (disk.promised < 0 || owner === disk.owners.get(disk.promised)) &&
      proposer.used === disk.highest_used &&
      learner.committed >= disk.committed &&
      acceptor.length === disk.length;
    mustHold(same, '10 recovery', () => `node ${node} recovers a state that differs from its disk`);
    for (const [entry, { round, decree }] of acceptor.accepted) {
      const durable = disk.accepted.get(entry)?.get(round);
      mustHold(
        durable !== undefined && sameDecree(durable, decree),
        '10 recovery',
        () => `node ${node} recovers an acceptance of entry ${entry} that it never made`,
      );
    }
    this.#checkLearner(node, state);
    if (state.learner.first > 0) {
      this.#tables.mustBe(node, state.learner.committed, state.learner.sessions);
      this.#checkLog(node, state, records);
    }
    if (records.length > RECOVERED_TWICE_RECORDS) return;
    for (const record of records) recover(again, record);
    mustHold(
      fingerprint(again) === fingerprint(state),
      '10 recovery',
      () => `node ${node}: two recoveries give different states`,
    );
  }

  /** The latest record of each committed entry must contain the chosen decree. */
  #checkLog(node: number, { learner }: AgentState, records: readonly JournalRecord[]): void {
    const latest = new Map<number, Decree>();
    for (const record of records) if ('decree' in record) latest.set(record.entry, record.decree);
    for (let { first: entry } = learner; entry < learner.committed; entry = entryOf(entry + 1)) {
      const decree = latest.get(entry);
      mustHold(decree !== undefined, '3 durable', () => `node ${node} has lost entry ${entry}`);
      this.votes.mustBeChosen(node, entry, decree, 'in the journal');
    }
  }

  /** A node that compacts its journal must have a durable snapshot that covers the removed entries. */
  onCompacted(node: number, first: number, snapshots: readonly number[]): void {
    const exists = snapshots.some((entry) => entry >= first);
    mustHold(
      exists,
      '3 durable',
      () => `node ${node} compacts the entries below ${first} without a snapshot`,
    );
  }

  /** The journal's commit index must cover a snapshot that the node has taken. */
  onSnapshot(node: number, entry: number): void {
    const { committed } = this.votes.disk(node);
    mustHold(
      entry <= committed,
      '3 durable',
      () => `node ${node} has a snapshot at ${entry}, but its durable commit index is ${committed}`,
    );
  }

  /** Checks the session table after a snapshot is installed. */
  onInstalled(node: number, { learner }: AgentState): void {
    this.#tables.mustBe(node, learner.committed, learner.sessions);
  }

  /**
   * Checks a state that the active application version saves or loads. `known` is the node's commit index.
   */
  onAppState(node: number, entry: number, state: string, known: number): void {
    const due = this.model.responses.stateAt(entry, known);
    mustHold(
      state === due,
      '7 applied',
      () => `node ${node} has state ${state} at entry ${entry}, not ${due ?? ''}`,
    );
  }

  /* --- the core ----------------------------------------------------------------------------------------- */

  afterStep(node: number, state: AgentState): void {
    const { candidate } = state.proposer;
    if (candidate !== undefined && state.learner.membership.tiebreaker !== undefined) {
      this.votes.onCampaign(node, candidate.round, candidate.electorate);
    }
    this.#checkLearner(node, state);
    this.#checkVoters(node, state);
    this.model.compacted = Math.max(this.model.compacted, state.learner.first);
    const disk = this.votes.disk(node);
    mustHold(
      state.acceptor.promised.round >= disk.promised && state.proposer.used >= disk.highest_used,
      '4 monotonic',
      () => `node ${node} is behind its own disk`,
    );
  }

  /**
   * A node uses the voters of its committed log. An added node starts with later ones and flags that (13).
   */
  #checkVoters(node: number, { learner }: AgentState): void {
    const { committed, membership, is_membership_ahead } = learner;
    const due = this.votes.generationAt(committed);
    mustHold(
      is_membership_ahead || membership.generation === due,
      '13 voters',
      () =>
        `node ${node} uses voter generation ${membership.generation} at entry ${committed} instead of ${due}`,
    );
  }

  /** Every learned value must already be chosen (6). */
  #checkLearner(node: number, state: AgentState): void {
    const { learner } = state;
    let seen = this.#seen.get(state);
    if (seen === undefined) this.#seen.set(state, (seen = { committed: 0, chosen: 0 }));
    for (; seen.committed < learner.committed; seen.committed++) {
      const decree = chosenDecree(state, entryOf(seen.committed));
      if (decree !== undefined) this.votes.mustBeChosen(node, seen.committed, decree, 'committed');
      else {
        mustHold(seen.committed < learner.retained, '6 chosen', () => `entry ${seen.committed} is unknown`);
      }
    }
    // The entries beyond a hole are those that the map contains above the commit index.
    let ahead = learner.chosen.size - (learner.committed - learner.retained);
    if (ahead === seen.chosen) return;
    seen.chosen = ahead;
    for (let entry = learner.committed; ahead > 0; entry = entryOf(entry + 1)) {
      const decree = learner.chosen.get(entry);
      if (decree === undefined) continue;
      ahead--;
      this.votes.mustBeChosen(node, entry, decree, 'learnt');
    }
  }

  onTermStart(node: number, state: AgentState): void {
    const { term } = state.proposer;
    if (term === undefined) return;
    this.#last_term = Math.max(this.#last_term, term.round);
    for (const other of this.nodes) {
      const rival = other.state?.proposer.term;
      if (other.index !== node && rival !== undefined) this.#counters.add('two leaders at once');
    }
    if (this.votes.tail() > 0) this.#counters.add('leader change with a tail not chosen');
    for (const decree of term.inherited) {
      this.#counters.add(isNoOp(decree) ? 'no-op proposed' : 'old value proposed again');
    }
  }

  /** Checks that the sender's disk justifies a message (3) and that its proposal is allowed (2, 5). */
  onSend(node: number, to: AgentIndex, message: PeerMessage): void {
    const disk = this.votes.disk(node);
    const justified = (holds: boolean): void =>
      mustHold(
        holds,
        '3 durable',
        () => `node ${node} sends a message that its disk does not justify: ${JSON.stringify(message)}`,
      );
    switch (message.type) {
      case MessageType.Prepare:
        return justified(disk.used.has(message.round));
      case MessageType.Promise:
        justified(disk.promised >= message.round && disk.owners.get(message.round) === to);
        justified(disk.committed >= message.committed && disk.length >= message.length);
        return justified(this.#reportIsTrue(node, message.entry, message.roundvalue, message.round));
      case MessageType.Nack:
        this.#counters.add('Nack sent');
        justified(message.promised === 0 || disk.promised >= message.promised);
        return justified(this.#reportIsTrue(node, message.entry, message.roundvalue, message.round));
      case MessageType.Accepted: {
        const { entry, round, preceding, request, value } = message;
        const decree = disk.accepted.get(entry)?.get(round);
        // A vote for a long value contains only the request.
        const is_left_out =
          value === '' && decree !== undefined && textOf(decree.value).length > MAX_VOTED_LENGTH;
        if (is_left_out) this.#counters.add('votes for long values');
        justified(
          decree !== undefined &&
            sameDecree(is_left_out ? { ...decree, value } : decree, { ...request, value }),
        );
        if (preceding > 0) this.#counters.add('entries accepted in one vote');
        for (let e = entry - preceding; e < entry; e++) justified(disk.accepted.get(e)?.has(round) === true);
        return;
      }
      case MessageType.AcceptRequest:
        this.#checkNotice(node, message.committed);
        return this.#checkProposal(node, message.entry, message.round, {
          ...message.request,
          value: message.value,
        });
      case MessageType.Heartbeat:
        if (message.successor !== undefined) this.#checkCall(node);
        return this.#checkNotice(node, message.committed);
    }
  }

  #reportIsTrue(
    node: number,
    entry: number,
    reported: { readonly round: number; readonly value: string; readonly request: Omit<Decree, 'value'> },
    prepare_round: number,
  ): boolean {
    if (reported.round < 0) return true;
    const decree = { ...reported.request, value: reported.value };
    const accepted = this.votes.disk(node).accepted.get(entry)?.get(reported.round);
    if (accepted !== undefined && sameDecree(accepted, decree)) return true;
    const chosen = this.votes.chosen.get(entry);
    return reported.round === prepare_round - 1 && chosen !== undefined && sameDecree(chosen.decree, decree);
  }

  /** A leader must finish its proposals before it names a successor, so that no client loses a response. */
  #checkCall(node: number): void {
    const open = this.nodes[node]?.state?.proposer.term?.in_flight.size ?? 0;
    mustHold(
      open === 0,
      '12 handing over',
      () => `node ${node} names a successor with ${open} entries in flight`,
    );
  }

  #checkNotice(node: number, committed: number): void {
    mustHold(
      committed <= this.model.length,
      '6 chosen',
      () =>
        `node ${node} announces commit index ${committed}, but only ${this.model.length} entries are chosen`,
    );
  }

  #checkProposal(node: number, entry: number, round: number, decree: Decree): void {
    const known = this.#proposals.get(round) ?? { owner: node, decrees: new Map<number, Decree>() };
    this.#proposals.set(round, known);
    mustHold(
      known.owner === node,
      '2 owner',
      () => `nodes ${node} and ${known.owner} propose at round ${round}`,
    );
    const before = known.decrees.get(entry);
    if (before !== undefined) {
      mustHold(
        sameDecree(before, decree),
        '2 one value',
        () => `node ${node} proposes ${show(before)} and ${show(decree)} at entry ${entry}, round ${round}`,
      );
      return;
    }
    known.decrees.set(entry, decree);
    // The no-op of a new term takes only the first open entry.
    const { app, skip } = configurationOf(decree) ?? {};
    mustHold(
      (app?.from ?? skip) === undefined || entry <= this.model.length,
      '15 open activation',
      () => `node ${node} proposes a version change or a skip at entry ${entry}, behind open entries`,
    );
    this.votes.mustBeSafe(entry, round, decree, node);
  }

  /* --- output ------------------------------------------------------------------------------------------- */

  /** An entry is streamed to a peer or an application. */
  onStreamed(node: number, entry: Entry, decree: Decree): void {
    this.votes.mustBeChosen(node, entry, decree, 'streamed');
  }

  /** Checks whether an entry should have been sent to the application. `known` is the node's commit index. */
  onOffered(entry: Entry, sent: boolean, known: number): void {
    const is_own = this.votes.chosen.get(entry)?.decree.id === 0;
    mustHold(
      this.model.isGiven(entry, known) === sent,
      is_own ? '17 due' : '8 once',
      () => `entry ${entry} is sent to the application: ${sent}`,
    );
  }

  /** Checks a response of the active application version, which depends on all earlier entries (7). */
  onApplied(entry: Entry, response: string, known: number): void {
    const due = this.model.responseTo(entry, known);
    mustHold(
      due === response,
      '7 applied',
      () => `entry ${entry} has the response ${response} instead of ${due ?? 'none'}`,
    );
  }

  /** A reply to a client must agree with the chosen log (6, 8). */
  onReply(node: number, message: ClientReply): void {
    if (message.type === MessageType.ClientConn) return this.#checkUnused(node, message.request);
    if (message.type !== MessageType.ClientResponse) return;
    const { entry, request } = message;
    const value = textOf(message.value);
    if (request.noset) {
      const chosen = this.votes.chosen.get(entry);
      mustHold(
        chosen !== undefined && textOf(chosen.decree.value) === value,
        '6 chosen',
        () => `node ${node} returns a wrong value to a query`,
      );
      return;
    }
    // The client that sent a read checks it against the history.
    if (message.read === true) {
      const seen = this.model.responses.recordRead(value);
      if (seen !== undefined) this.#onRevealed(node, seen, 'state');
      return;
    }
    this.#onRevealed(node, entry, 'response');
    const response = this.model.responseTo(entry);
    this.#mustBeActiveVersion(node, entry, value);
    this.model.responses.recordResponse(entry, value);
    this.calls.onAcknowledged(entry);
    this.onAcknowledged();
    mustHold(
      this.model.entryOf(request.id, request.no) === entry && response === value,
      '8 once',
      () => `node ${node} responds to ${request.id}/${request.no} with entry ${entry} and ${value}`,
    );
  }

  /**
   * No activation that may still be chosen can change what a client receives (15). Few runs would go on to
   * choose such an entry, so the possibility is the violation.
   */
  #onRevealed(node: number, entry: number, revealed: 'response' | 'state'): void {
    const { responses, length } = this.model;
    this.#revealed.set(node, Math.max(entry, this.#revealed.get(node) ?? -1));
    mustHold(
      responses.version !== undefined || !this.requires_name || entry < 0,
      '15 unnamed',
      () => `node ${node} reveals the ${revealed} of entry ${entry} before the log names a version`,
    );
    if (responses.version === undefined) return;
    for (const decree of this.votes.openDecrees(length)) {
      const change = configurationOf(decree)?.app;
      mustHold(
        change === undefined || !responses.wouldChange(change, entry, revealed),
        '15 open activation',
        () =>
          `node ${node} reveals the ${revealed} of entry ${entry}, which ${change?.version ?? ''} may change`,
      );
    }
  }

  /** A node's report of unanswered entries must be true (15), even if no activation relies on it in this run. */
  onUnansweredReport(node: number, from: Entry | undefined): void {
    const revealed = this.#revealed.get(node) ?? -1;
    mustHold(
      from === undefined || from > revealed,
      '15 unanswered',
      () =>
        `node ${node} reports no response from entry ${from ?? ''} on, but has revealed entry ${revealed}`,
    );
  }

  /** A response must come from the version that is active for its entry (15). */
  #mustBeActiveVersion(node: number, entry: Entry, value: string): void {
    const { responses } = this.model;
    mustHold(
      responses.changes === 0 || responses.responseTo(entry) === value,
      '15 versions',
      () =>
        `node ${node} responds to entry ${entry} with ${value}, which differs from the active version ${responses.version ?? ''}`,
    );
  }

  /**
   * Checks the next request number sent to a client. A deposed leader need not know what a later one has
   * executed.
   */
  #checkUnused(node: number, { id, no }: Request): void {
    const round = this.nodes[node]?.state?.proposer.term?.round;
    if (round !== this.#last_term || no === Number.MAX_SAFE_INTEGER) return;
    mustHold(
      no > this.model.greatestNumber(id),
      '8 once',
      () => `node ${node} resumes session ${id} at number ${no}, which is already used`,
    );
  }
}

/** Serializes the part of a state that recovery rebuilds. */
function fingerprint({ acceptor, learner, proposer, seen }: AgentState): string {
  return JSON.stringify([
    acceptor.promised,
    acceptor.length,
    [...acceptor.accepted],
    learner.committed,
    learner.recorded,
    [...learner.chosen],
    [...learner.sessions.sessions].map(([id, { entries, floor }]) => [id, [...entries], floor]),
    learner.sessions.floor,
    proposer.used,
    seen,
  ]);
}
