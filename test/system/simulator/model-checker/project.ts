import { EntryMap } from '../../../../src/core/collections/entry-map.js';
import { entry as entryOf, position, type Entry, type Round } from '../../../../src/core/types/ids.js';
import type { RoundValue } from '../../../../src/core/types/message.js';
import { nextOwnRound } from '../../../../src/core/types/round.js';
import type { AgentState } from '../../../../src/core/state/state.js';
import type { Bounds } from './bounds.js';
import { compactedKey } from './compaction.js';
import { decreeKey } from './items.js';
import { membersKey } from './members.js';
import { readsKey, settleReads } from './reading.js';
import { newResponses } from '../../../../src/core/state/responses-state.js';
import { newCatchup } from '../../../../src/core/state/catchup-state.js';
import { newClients } from '../../../../src/core/state/clients-state.js';
import { newElection } from '../../../../src/core/state/election-state.js';
import type { Candidate, LeaderState } from '../../../../src/core/state/proposer-state.js';

/** The `idle_ticks` at which the next tick makes a leader step down (spec.md, "Liveness"). */
const ABOUT_TO_STEP_DOWN = 2;

/** The round of the agent's next campaign; Infinity if it is not a voter. */
export function nextRound(agent: AgentState): Round {
  const { voters } = agent.learner.membership;
  const place = voters.indexOf(agent.config.self);
  return place < 0 ? (Infinity as Round) : nextOwnRound(place, voters.length, highestRound(agent));
}

function highestRound({ seen, acceptor, proposer }: AgentState): Round {
  return Math.max(seen, acceptor.promised.round, proposer.used) as Round;
}

/**
 * Normalizes `seen`, which only determines the agent's next round. If the voters change, that round may still
 * change, so `seen` is kept.
 */
function settleSeen(agent: AgentState, { rounds, voters }: Bounds): Round {
  if (voters !== undefined) return highestRound(agent);
  const { self, agents } = agent.config;
  const beyond = nextOwnRound(self, agents.length, (rounds - 1) as Round);
  return (Math.min(nextRound(agent), beyond) - 1) as Round;
}

/**
 * Normalizes an agent between two steps, so that all states with the same future are equal.
 *
 * Time is arbitrary: the leader is forgotten immediately, as if its timer had fired, and a leader is always
 * one tick from stepping down. Clients and streams are dropped and return as actions. With `sees_disk` false
 * no crash remains, so the journaled commit index is irrelevant.
 */
export function settle(agent: AgentState, bounds: Bounds, sees_disk: boolean): AgentState {
  const { learner, acceptor, proposer, config, election } = agent;
  const { commit_notification } = learner;
  const is_notice_spent =
    commit_notification === undefined ||
    commit_notification.round < acceptor.promised.round ||
    commit_notification.committed <= learner.committed ||
    !bounds.learners;
  return {
    config,
    acceptor,
    learner: {
      ...learner,
      recorded: sees_disk ? learner.recorded : learner.committed,
      retained_length: 0,
      commit_notification: is_notice_spent ? undefined : commit_notification,
    },
    proposer: {
      used: proposer.used,
      candidate: proposer.candidate && settleCandidate(proposer.candidate),
      term: proposer.term && settleTerm(agent, proposer.term, bounds),
      own_votes: bounds.learners ? proposer.own_votes : [],
    },
    election: { ...newElection(), idle_ticks: ABOUT_TO_STEP_DOWN, renews: election.renews },
    catchup: newCatchup(),
    clients: bounds.reads
      ? settleReads(agent.clients, proposer.term !== undefined, bounds.reads_anywhere === true)
      : newClients(newResponses(false)),
    journal: agent.journal,
    seen: settleSeen(agent, bounds),
    loaded: undefined,
    not_ready: agent.not_ready,
    older: agent.older,
  };
}

function settleCandidate(candidate: Candidate): Candidate {
  return { ...candidate, progress: false, received_cost: undefined };
}

/**
 * Inherited entries were proposed immediately, since there is capacity. Below the gap only the commit index
 * matters.
 */
function settleTerm(agent: AgentState, term: LeaderState, bounds: Bounds): LeaderState {
  const { learner } = agent;
  const in_flight: LeaderState['in_flight'] = new EntryMap();
  for (const [entry, { decree, votes }] of term.in_flight) {
    in_flight.set(entry, {
      decree,
      votes: bounds.learners ? votes : (0 as typeof votes),
      ticks: 0,
      large_length: 0,
    });
  }
  let { next } = term;
  while (next < learner.committed || learner.chosen.has(next)) next = entryOf(next + 1);
  // Reads wait until the inherited entries are committed.
  const inherits = bounds.reads !== undefined && learner.committed < term.gap + term.inherited.length;
  return {
    round: term.round,
    electorate: term.electorate,
    gap: inherits || learner.committed < term.gap ? term.gap : entryOf(0),
    inherited: inherits ? term.inherited : [],
    inherited_next: inherits ? term.inherited.length : 0,
    next,
    in_flight,
    large_length: 0,
    issued: term.issued,
    configures: term.configures,
    gained: 0,
  };
}

/** Makes journal positions relative to the last durable one. */
export function rebase(agent: AgentState): void {
  const { journal, proposer } = agent;
  const durable = journal.durable;
  const { candidate } = proposer;
  if (candidate?.own_promise !== undefined) {
    candidate.own_promise = position(Math.max(0, candidate.own_promise - durable));
  }
  const votes = proposer.own_votes.map((vote) => ({ ...vote, position: position(vote.position - durable) }));
  proposer.own_votes.splice(0, votes.length, ...votes);
  journal.appended = position(journal.appended - durable);
  journal.promised = position(Math.max(0, journal.promised - durable));
  journal.durable = position(0);
}

/** A string that is equal for two normalized agents exactly if their states are. */
export function stateKey(agent: AgentState): string {
  const { acceptor, learner, proposer, journal } = agent;
  const { promised } = acceptor;
  const parts: (string | number)[] = [
    `${promised.round}/${promised.owner ?? ''}/${acceptor.length}`,
    byEntry(acceptor.accepted, ({ round, owner, decree }) => `${round}/${owner}/${decreeKey(decree)}`),
    `${learner.committed}/${learner.recorded}`,
    compactedKey(learner) + byEntry(learner.chosen, decreeKey),
    learner.commit_notification === undefined
      ? ''
      : `${learner.commit_notification.round}/${learner.commit_notification.from}/${learner.commit_notification.committed}`,
    `${proposer.used}/${agent.seen}/${journal.appended - journal.durable}`,
    candidateKey(proposer.candidate),
    termKey(proposer.term),
    proposer.own_votes.map((vote) => `${vote.position}/${vote.round}/${vote.entry}`).join(),
  ];
  return parts.join('|') + readsKey(agent) + membersKey(agent);
}

function byEntry<T>(map: Iterable<readonly [Entry, T]>, show: (value: T) => string): string {
  const shown = [...map].sort(([a], [b]) => a - b).map(([entry, value]) => `${entry}:${show(value)}`);
  return shown.join();
}

function roundValueKey({ round, value, request }: RoundValue): string {
  return round < 0 ? '-' : `${round}/${decreeKey({ ...request, value })}`;
}

function candidateKey(candidate: Candidate | undefined): string {
  if (candidate === undefined) return '';
  const { round, first, reports, complete, against, own_promise } = candidate;
  const shown = [...reports]
    .sort(([a], [b]) => a - b)
    .map(([who, { values, length, committed }]) => {
      return `${who}(${byEntry(values, roundValueKey)};${length};${committed})`;
    });
  return `${round}/${first}/${complete}/${against}/${own_promise ?? ''}/${shown.join()}`;
}

function termKey(term: LeaderState | undefined): string {
  if (term === undefined) return '';
  const { round, gap, next, in_flight, issued, inherited } = term;
  const flights = byEntry(in_flight, ({ decree, votes }) => `${decreeKey(decree)}/${votes}`);
  return `${round}/${gap}+${inherited.length}/${next}/${issued}/${flights}`;
}
