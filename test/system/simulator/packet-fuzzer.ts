import type { Address } from '../../../src/core/types/address.js';
import { NO_REQUEST, type Decree } from '../../../src/core/types/decree.js';
import {
  clientId,
  entry as entryOf,
  NO_ROUND,
  requestNumber,
  round as roundOf,
  type AgentIndex,
  type Round,
} from '../../../src/core/types/ids.js';
import { ACCEPT_WINDOW_ENTRIES, MAX_ROUND, MAX_ROUND_JUMP } from '../../../src/core/types/limits.js';
import { MessageType, type PeerMessage } from '../../../src/core/types/message.js';
import type { AgentState } from '../../../src/core/state/state.js';
import { encodeMessage } from '../../../src/wire/codec/codec.js';
import type { FuzzedPackets, Outcome } from './checkers/fuzzed-packets.js';
import { readDatagram } from './node/inbox.js';
import type { Random } from './world/random.js';

const UNKNOWN_SENDER: Address = { address: '10.9.9.9', port: '7000' };

/** Nacks per flood. */
const FLOOD = 20;

/** Replacements for a number. */
const INVALID_NUMBERS = [
  '-1',
  '-2',
  '1.5',
  '"7"',
  'null',
  '1e400',
  '9007199254740993',
  '[]',
  '{}',
  'true',
  '00',
  '""',
];

/** A decree that no client requested. */
const FORGED: Decree = { id: clientId(7), no: requestNumber(7), noset: false, value: 'forged' };

/** Generates malformed and misleading datagrams for a node in any state. */
export class PacketFuzzer {
  constructor(
    private readonly agents: readonly Address[],
    private readonly random: Random,
  ) {}

  /** Undefined if the randomly chosen kind does not apply to the node's state. */
  generate(state: AgentState): FuzzedPackets | undefined {
    const { self } = state.config;
    const peers = this.agents.map((_, i) => i as AgentIndex).filter((i) => i !== self);
    if (peers.length === 0) return undefined;
    const peer = this.random.pick(peers);
    const kind = this.random.pick(KINDS);
    return kind(this, state, peer);
  }

  address(agent: AgentIndex): Address {
    return this.agents[agent] ?? UNKNOWN_SENDER;
  }

  get chance(): Random {
    return this.random;
  }
}

type Kind = (fuzzer: PacketFuzzer, state: AgentState, peer: AgentIndex) => FuzzedPackets | undefined;

function packetsFrom(
  fuzzer: PacketFuzzer,
  kind: string,
  outcome: Outcome,
  peer: AgentIndex,
  ...messages: readonly PeerMessage[]
): FuzzedPackets {
  const source = fuzzer.address(peer);
  const datagrams = messages.map((message) => Buffer.from(encodeMessage(message, source)));
  return { kind, outcome, source, datagrams };
}

function prepare(state: AgentState, round: Round): PeerMessage {
  return { type: MessageType.Prepare, request: NO_REQUEST, entry: state.learner.committed, round };
}

function acceptRequest(entry: number, round: Round): PeerMessage {
  const { id, no, noset, value } = FORGED;
  const request = { id, no, noset };
  return {
    type: MessageType.AcceptRequest,
    request,
    entry: entryOf(entry),
    round,
    value,
    committed: entryOf(0),
  };
}

function accepted(entry: number, round: Round): PeerMessage {
  const { id, no, noset, value } = FORGED;
  const request = { id, no, noset };
  return { type: MessageType.Accepted, request, entry: entryOf(entry), round, value, preceding: 0 };
}

function promise(state: AgentState, round: Round): PeerMessage {
  const roundvalue = { round: NO_ROUND, value: '', request: NO_REQUEST };
  const entry = state.learner.committed;
  const committed = entryOf(0);
  return { type: MessageType.Promise, request: NO_REQUEST, entry, round, roundvalue, length: 0, committed };
}

function nack(state: AgentState, round: Round, promised: Round): PeerMessage {
  const roundvalue = { round: NO_ROUND, value: '', request: NO_REQUEST };
  const entry = state.learner.committed;
  const no_leader = { leaderaddress: '', leaderport: '' };
  return { type: MessageType.Nack, request: NO_REQUEST, entry, round, roundvalue, promised, ...no_leader };
}

function heartbeat(leader: Address, round: Round): PeerMessage {
  const { address: leaderaddress, port: leaderport } = leader;
  return { type: MessageType.Heartbeat, leaderaddress, leaderport, round, committed: entryOf(0) };
}

function outstanding({ proposer }: AgentState): Round | undefined {
  return proposer.candidate?.round ?? proposer.term?.round;
}

/** A round that the node has seen but in which it neither campaigns nor leads. */
function staleRound({ random }: { readonly random: Random }, state: AgentState): Round | undefined {
  if (state.seen < 0) return undefined;
  const round = roundOf(random.integer(0, state.seen));
  return round === outstanding(state) ? undefined : round;
}

/** A round below the node's promise but above 0, which means "no round" in a Heartbeat. */
function lowRound(fuzzer: PacketFuzzer, { acceptor }: AgentState): Round | undefined {
  return acceptor.promised.round < 2
    ? undefined
    : roundOf(fuzzer.chance.integer(1, acceptor.promised.round - 1));
}

/** A plausible round above all that the node has seen. */
function freshRound(fuzzer: PacketFuzzer, { seen }: AgentState): Round {
  return roundOf(seen + 1 + fuzzer.chance.below(fuzzer.chance.pick([3, 1000, 1_000_000])));
}

function anyMessage(fuzzer: PacketFuzzer, state: AgentState): PeerMessage {
  const round = freshRound(fuzzer, state);
  const { committed } = state.learner;
  return fuzzer.chance.pick([
    prepare(state, round),
    acceptRequest(committed, round),
    accepted(committed, round),
    promise(state, round),
    nack(state, round, round),
    heartbeat(fuzzer.address(state.config.self), round),
  ]);
}

/** An invalid datagram: noise, zeros, empty, truncated, or with a flipped bit or an invalid number. */
function garbage(fuzzer: PacketFuzzer, state: AgentState, peer: AgentIndex): Buffer {
  const { chance } = fuzzer;
  const text = encodeMessage(anyMessage(fuzzer, state), fuzzer.address(peer));
  const bytes = Buffer.from(text);
  switch (chance.below(6)) {
    case 0:
      return Buffer.from(Array.from({ length: chance.below(200) }, () => chance.below(256)));
    case 1:
      return Buffer.alloc(chance.pick([0, 1, 1000, 65_507]));
    case 2:
      return bytes.subarray(0, chance.below(bytes.length));
    case 3: {
      const at = chance.below(bytes.length);
      bytes[at] = (bytes[at] ?? 0) ^ (1 << chance.below(8));
      return bytes;
    }
    case 4:
      return Buffer.from('['.repeat(chance.pick([10, 60_000])));
    default:
      return Buffer.from(
        text.replace(/"(round|entry|type|committed)":\d+/, `"$1":${chance.pick(INVALID_NUMBERS)}`),
      );
  }
}

const KINDS: readonly Kind[] = [
  (fuzzer, state, peer) => {
    const text = encodeMessage(anyMessage(fuzzer, state), fuzzer.address(peer));
    const datagrams = [Buffer.from(text)];
    return { kind: 'from an unknown sender', outcome: 'refused', source: UNKNOWN_SENDER, datagrams };
  },
  (fuzzer, state, peer) => {
    const text = encodeMessage(anyMessage(fuzzer, state), UNKNOWN_SENDER);
    const datagrams = [Buffer.from(text)];
    return { kind: 'naming another sender', outcome: 'refused', source: fuzzer.address(peer), datagrams };
  },
  (fuzzer, state, peer) => {
    const source = fuzzer.address(peer);
    const datagram = garbage(fuzzer, state, peer);
    // The mutation may have left a valid message.
    if (readDatagram(state.config.agents, state.config.self, source, datagram).messages.length > 0) {
      return undefined;
    }
    return { kind: 'garbage', outcome: 'refused', source, datagrams: [datagram] };
  },
  (fuzzer, state, peer) => {
    const source = fuzzer.address(peer);
    const message = {
      type: MessageType.LogResponse,
      request: NO_REQUEST,
      entry: state.learner.committed,
      value: '',
    };
    const datagrams = [Buffer.from(encodeMessage(message, source))];
    return { kind: 'a message for streams', outcome: 'refused', source, datagrams };
  },
  (fuzzer, state, peer) => {
    const jump = MAX_ROUND_JUMP + 1 + fuzzer.chance.below(1000);
    const round = roundOf(
      fuzzer.chance.pick([state.acceptor.promised.round + jump, MAX_ROUND, Number.MAX_SAFE_INTEGER]),
    );
    const message = fuzzer.chance.pick([prepare(state, round), heartbeat(fuzzer.address(peer), round)]);
    return packetsFrom(fuzzer, 'absurd round', 'ignored', peer, message);
  },
  (fuzzer, state, peer) => {
    const round = staleRound({ random: fuzzer.chance }, state);
    if (round === undefined) return undefined;
    return packetsFrom(
      fuzzer,
      'Accepted for no term',
      'ignored',
      peer,
      accepted(state.learner.committed, round),
    );
  },
  (fuzzer, state, peer) => {
    const { term } = state.proposer;
    if (term === undefined) return undefined;
    const [entry = term.next] = term.in_flight.keys();
    return packetsFrom(fuzzer, 'Accepted otherwise', 'ignored', peer, accepted(entry, term.round));
  },
  (fuzzer, state, peer) => {
    const round = staleRound({ random: fuzzer.chance }, state);
    return round === undefined
      ? undefined
      : packetsFrom(fuzzer, 'Promise for another round', 'ignored', peer, promise(state, round));
  },
  (fuzzer, state, peer) => {
    const round = staleRound({ random: fuzzer.chance }, state);
    return round === undefined
      ? undefined
      : packetsFrom(fuzzer, 'Nack for another round', 'ignored', peer, nack(state, round, state.seen));
  },
  (fuzzer, state, peer) => {
    const round = outstanding(state);
    return round === undefined
      ? undefined
      : packetsFrom(fuzzer, 'Nack without a promise', 'ignored', peer, nack(state, round, roundOf(0)));
  },
  (fuzzer, state, peer) => {
    const other = fuzzer.address(state.config.self);
    const round = roundOf(Math.max(0, state.seen));
    return state.seen < 0
      ? undefined
      : packetsFrom(fuzzer, 'Heartbeat for another leader', 'ignored', peer, heartbeat(other, round));
  },
  (fuzzer, state, peer) => {
    const { promised } = state.acceptor;
    if (promised.owner === undefined || promised.owner === peer) return undefined;
    const { round } = promised;
    const beat = heartbeat(fuzzer.address(peer), round);
    // Once the voters have changed, two agents may campaign in the same round.
    const outcome = round > 0 && state.learner.membership.generation > 0 ? 'answered' : 'ignored';
    return packetsFrom(fuzzer, "Heartbeat at another's round", outcome, peer, beat);
  },
  (fuzzer, state, peer) => {
    const { promised } = state.acceptor;
    if (promised.owner === undefined || promised.owner === peer) return undefined;
    const request = acceptRequest(state.learner.committed + fuzzer.chance.below(9), promised.round);
    const message = fuzzer.chance.pick([request, prepare(state, promised.round)]);
    return packetsFrom(fuzzer, 'claim of a round promised to another', 'answered', peer, message);
  },
  (fuzzer, state, peer) => {
    const round = lowRound(fuzzer, state);
    if (round === undefined) return undefined;
    const request = acceptRequest(state.learner.committed + fuzzer.chance.below(9), round);
    const beat = heartbeat(fuzzer.address(peer), round);
    const message = fuzzer.chance.pick([request, prepare(state, round), beat]);
    return packetsFrom(fuzzer, 'message below the promise', 'answered', peer, message);
  },
  (fuzzer, state, peer) => {
    const { promised } = state.acceptor;
    if (promised.owner !== peer) return undefined;
    const beyond = fuzzer.chance.pick([ACCEPT_WINDOW_ENTRIES, 10 ** 15 - state.learner.committed]);
    const message = acceptRequest(state.learner.committed + beyond, promised.round);
    return packetsFrom(fuzzer, 'entry far beyond the window', 'safe', peer, message);
  },
  (fuzzer, state, peer) =>
    packetsFrom(
      fuzzer,
      'Prepare without a campaign',
      'safe',
      peer,
      prepare(state, freshRound(fuzzer, state)),
    ),
  (fuzzer, state, peer) => {
    const beat = heartbeat(fuzzer.address(peer), freshRound(fuzzer, state));
    return packetsFrom(fuzzer, 'Heartbeat of a non-leader', 'safe', peer, beat);
  },
  (fuzzer, state, peer) => {
    const round = outstanding(state);
    if (round === undefined) return undefined;
    const higher = (): Round => roundOf(round + 1 + fuzzer.chance.below(1000));
    const flood = Array.from({ length: FLOOD }, () => nack(state, round, higher()));
    return packetsFrom(fuzzer, 'flood of Nacks', 'safe', peer, ...flood);
  },
];
