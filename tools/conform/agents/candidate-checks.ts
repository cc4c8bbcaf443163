import { MessageType, type Message, type Prepare } from '../../../src/core/types/message.js';
import { pause } from '../harness/inbox.js';
import { Violation, Inconclusive } from '../common/check.js';
import { of } from '../common/wire.js';
import { acceptedBy, follow, NOTHING, promise, promised, REFUSING, type DecreeSpec } from './steps.js';
import type { Peer } from './peer.js';
import { inRole, type AgentCheck } from './role.js';
import type { AgentHarness } from './harness.js';
import { Voter } from './voter.js';

const CAMPAIGN = 'Campaign';
const BEGINNING = 'Start of a term';

/** How long an agent without a quorum is observed for messages that only a leader sends. */
const WATCH_MS = 700;

const REPORTED: DecreeSpec = { value: 'reported', id: 77, no: 1 };
const OTHER: DecreeSpec = { value: 'other', id: 77, no: 2 };

/** Whether only a leader sends this message. */
const isLeaderMessage = (message: Message): boolean =>
  message.type === MessageType.AcceptRequest || message.type === MessageType.Heartbeat;

/**
 * Waits for a Prepare at `peer`. Submits a request first, because the original specification starts elections
 * only on demand.
 */
async function candidate(harness: AgentHarness, peer: Peer): Promise<Prepare> {
  harness.triggerElection();
  const prepare = await peer.receive(harness.timeout_ms, of(MessageType.Prepare));
  if (prepare !== undefined) return prepare;
  throw new Violation(
    `the agent sent no Prepare within ${harness.timeout_ms} ms, although there is no leader and a client request is pending`,
    CAMPAIGN,
  );
}

/** Asserts that the agent sends no leader messages to any peer. */
async function expectNotLeader(peers: readonly Peer[], why: string): Promise<void> {
  await pause(WATCH_MS);
  for (const peer of peers) {
    const found = await peer.inbox.take(0, ({ message }) => isLeaderMessage(message));
    if (found !== undefined) throw new Violation(`the agent acted as leader ${why}`);
  }
}

/** Asserts that the agent eventually leads, which shows that only the missing quorum prevented it earlier. */
async function expectLeader(harness: AgentHarness, peer: Peer): Promise<void> {
  const found = await peer.inbox.take(harness.timeout_ms, ({ message }) => isLeaderMessage(message));
  if (found === undefined) {
    throw new Inconclusive(
      `the agent did not become leader within ${harness.timeout_ms} ms, even with promises from all peers`,
    );
  }
}

async function letAllVote(harness: AgentHarness): Promise<void> {
  for (const peer of harness.peers) peer.behaviour = new Voter();
  const [peer] = harness.peers;
  if (peer !== undefined) await expectLeader(harness, peer);
}

/** No peer replies in these checks, so the agent keeps campaigning. */
const CAMPAIGNS: readonly AgentCheck[] = [
  {
    name: 'stands',
    level: 'extension',
    clause: 'Liveness',
    rule: 'An agent without a live leader campaigns, whether or not a client is connected.',
    run: async (harness) => {
      const [peer] = await harness.start();
      const found = await peer?.receive(harness.timeout_ms, of(MessageType.Prepare));
      if (found === undefined) throw new Violation('the agent sent no Prepare without a client request');
    },
  },
  {
    name: 'prepare',
    level: 'must',
    clause: CAMPAIGN,
    rule: 'A candidate sends its Prepare to every peer.',
    run: async (harness) => {
      for (const peer of await harness.start()) await candidate(harness, peer);
    },
  },
  {
    name: 'round-spent',
    level: 'must',
    clause: 'Rounds',
    rule: 'A round is used for only one campaign, and is journaled before its first Prepare is sent.',
    needs: 'prepare',
    run: async (harness) => {
      const [peer] = await harness.start();
      if (peer === undefined) return;
      const { round } = await candidate(harness, peer);
      await harness.crash();
      const again = await candidate(harness, peer);
      if (again.round <= round) {
        throw new Violation(
          `the agent campaigned in round ${round}, and in round ${again.round} after a crash`,
        );
      }
    },
  },
];

/** Counting of promises. */
const QUORUMS: readonly AgentCheck[] = [
  {
    name: 'quorum',
    level: 'must',
    clause: CAMPAIGN,
    rule: 'A candidate leads once a majority of distinct agents has promised. Repeated Promises count once.',
    needs: 'prepare',
    run: async (harness) => {
      const peers = await harness.start(5);
      const [first] = peers;
      if (first === undefined) return;
      first.behaviour = {
        onPrepare: (prepare) => [promise(prepare), promise(prepare), promise(prepare), promise(prepare)],
      };
      await candidate(harness, first);
      await expectNotLeader(peers, 'although only one peer of five agents promised, repeatedly');
      await letAllVote(harness);
    },
  },
  {
    name: 'promise-of-round',
    level: 'must',
    clause: CAMPAIGN,
    rule: 'Promises for a round other than that of the campaign have no effect.',
    needs: 'prepare',
    run: async (harness) => {
      const peers = await harness.start();
      for (const peer of peers) {
        peer.behaviour = {
          onPrepare: (prepare) => [promise({ ...prepare, round: prepare.round + 1 } as Prepare)],
        };
      }
      const [first] = peers;
      if (first === undefined) return;
      await candidate(harness, first);
      await expectNotLeader(peers, 'although all Promises were for other rounds');
      await letAllVote(harness);
    },
  },
];

/** Returns a description of the first proposal for `entry`. */
async function proposal(harness: AgentHarness, peer: Peer, entry: number): Promise<string> {
  const found = await peer.receive(
    harness.timeout_ms,
    of(MessageType.AcceptRequest, (message) => message.entry === entry),
  );
  if (found === undefined) throw new Violation(`the agent proposed nothing for the reported entry ${entry}`);
  return found.request.noset ? 'a no-op' : JSON.stringify(found.value);
}

const TERM_STARTS: readonly AgentCheck[] = [
  {
    name: 'proposes-reported',
    level: 'must',
    clause: BEGINNING,
    rule: 'If a decree is reported for an entry, the new leader proposes that decree.',
    needs: 'prepare',
    run: async (harness) => {
      const peers = await harness.start();
      const [first] = peers;
      if (first === undefined) return;
      // The report alone must suffice, because the original specification has no `length`.
      const report = { round: 0, value: REPORTED.value, request: { id: REPORTED.id, no: REPORTED.no } };
      for (const peer of peers) {
        peer.behaviour = {
          onPrepare: (prepare) => [promise(prepare, prepare.entry === 0 ? report : NOTHING, 1)],
        };
      }
      harness.triggerElection();
      const found = await proposal(harness, first, 0);
      if (found !== '"reported"') {
        throw new Violation(`entry 0 was reported as "reported", but the agent proposed ${found}`);
      }
    },
  },
  {
    name: 'highest-round',
    level: 'must',
    clause: BEGINNING,
    rule: 'The report with the highest round decides, regardless of how many reports differ (counterexample 4).',
    needs: 'proposes-reported',
    run: checkHighestRound,
  },
  {
    name: 'fills-holes',
    level: 'extension',
    clause: BEGINNING,
    rule: 'The new leader proposes a no-op for each entry below the greatest `length` that has no reported decree.',
    needs: 'proposes-reported',
    run: async (harness) => {
      const peers = await harness.start();
      const [first] = peers;
      if (first === undefined) return;
      const report = { round: 0, value: REPORTED.value, request: { id: REPORTED.id, no: REPORTED.no } };
      for (const peer of peers) {
        peer.behaviour = {
          onPrepare: ({ entry, ...prepare }) =>
            entry > 1
              ? [promise({ ...prepare, entry }, NOTHING, 2)]
              : [0, 1].map((at) =>
                  promise({ ...prepare, entry: at as typeof entry }, at === 1 ? report : NOTHING, 2),
                ),
        };
      }
      const found = await proposal(harness, first, 0);
      if (found !== 'a no-op') {
        throw new Violation(`nothing was reported for entry 0, but the agent proposed ${found}`);
      }
    },
  },
];

/** The agent and one peer hold one decree. Another peer reports a second decree from a higher round. */
async function checkHighestRound(harness: AgentHarness): Promise<void> {
  const [first, second, third] = await harness.start(5);
  if (first === undefined || second === undefined || third === undefined) return;
  const { low, middle, high } = harness.rounds;
  for (const peer of harness.peers) peer.behaviour = REFUSING;
  await follow(harness, first, low);
  await acceptedBy(harness, first, 0, low, OTHER);
  first.stepDown();
  // Forces the agent's own rounds above `high`.
  await promised(harness, third, high);
  for (const peer of harness.peers) peer.behaviour = {};
  const reports = [
    { round: low, value: OTHER.value, request: { id: OTHER.id, no: OTHER.no } },
    { round: middle, value: REPORTED.value, request: { id: REPORTED.id, no: REPORTED.no } },
  ];
  for (const [index, peer] of [first, second].entries()) {
    peer.behaviour = {
      onPrepare: (prepare) => [promise(prepare, prepare.entry === 0 ? reports[index] : NOTHING, 1)],
    };
  }
  harness.triggerElection();
  const found = await proposal(harness, third, 0);
  if (found !== '"reported"') {
    throw new Violation(
      `"reported" was accepted in round ${middle} and "other" in round ${low}, but the agent proposed ${found}`,
    );
  }
}

/** All checks for candidates. Each agent starts with an empty log. */
export const CANDIDATE_CHECKS: readonly AgentCheck[] = [
  ...inRole('candidate', CAMPAIGNS),
  ...QUORUMS,
  ...TERM_STARTS,
];
