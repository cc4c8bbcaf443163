import { MAX_LARGE_VALUE_COST } from '../../../src/core/types/limits.js';
import { MessageType, type AcceptRequest, type Message } from '../../../src/core/types/message.js';
import { pause } from '../harness/inbox.js';
import { Violation, Inconclusive } from '../common/check.js';
import { nameOf, of, type OutgoingMessage } from '../common/wire.js';
import { accepted, acceptRequest } from './steps.js';
import { inRole, type AgentCheck } from './role.js';
import type { AgentHarness } from './harness.js';
import { inBackground, type Client } from './clients.js';

/** How long to wait for a response that must not arrive yet. */
const MUST_NOT_MS = 300;

/** Polling interval for a change of leader or an exit. */
const RETRY_MS = 50;

/** Heartbeats to wait for. They are sent every 200 ms, well within the timeout. */
const HEARTBEATS = 5;

/** Runs `act` with the agent as leader and a connected client. */
function asLeader(
  act: (client: Client, harness: AgentHarness) => Promise<void>,
): (harness: AgentHarness) => Promise<void> {
  return async (harness) => act(await harness.lead(), harness);
}

function errorCode(message: Message | undefined): string {
  return message?.type === MessageType.Error ? (message.error.split(':')[0] ?? '') : 'no Error';
}

const ANSWERS: readonly AgentCheck[] = [
  {
    name: 'heartbeats',
    level: 'must',
    clause: 'Heartbeat',
    rule: 'A leader sends every other agent Heartbeats that name it as the leader.',
    run: asLeader(async (_, harness) => {
      for (const peer of harness.peers) {
        for (let n = 0; n < HEARTBEATS; n++) {
          const beat = await peer.receive(harness.timeout_ms, of(MessageType.Heartbeat));
          if (beat === undefined) throw new Violation(`${peer.name} stopped receiving Heartbeats after ${n}`);
          if (beat.leaderport !== String(harness.port)) {
            throw new Violation(`the Heartbeats name ${beat.leaderaddress}:${beat.leaderport} as the leader`);
          }
        }
      }
    }),
  },
  {
    name: 'answers',
    level: 'must',
    clause: 'ClientResponse',
    rule: 'A response has the number of its ClientRequest. Without an application, the response is the value.',
    run: asLeader(async (client) => {
      const answer = await client.expectResponse('value');
      if (answer.value !== 'value') {
        throw new Violation(`the agent responded with ${JSON.stringify(answer.value)}`);
      }
    }),
  },
  {
    name: 'session-ids',
    level: 'must',
    clause: 'Sessions',
    rule: 'Every client receives a unique session id, which is never 0.',
    run: asLeader(async (first, harness) => {
      const second = await harness.client();
      if (first.id === 0 || second.id === 0) throw new Violation('the agent issued the id 0');
      if (first.id === second.id) throw new Violation(`the agent issued the id ${first.id} twice`);
    }),
  },
  {
    name: 'asked-again',
    level: 'must',
    clause: 'Exactly-once execution',
    rule: 'A request that is resent with the same number is executed once and receives the original response.',
    needs: 'answers',
    run: asLeader(async (client, harness) => {
      const app = await harness.application(client);
      const no = client.next;
      const both = inBackground(
        Promise.all([client.expectResponse('again', no), client.expectResponse('again', no)]),
      );
      const delivered = await app.delivered('again');
      if (delivered === undefined) throw new Inconclusive('the application did not receive the value');
      app.answer(delivered, 'the answer');
      const answers = (await both).map(({ value }) => value);
      if ((await app.delivered('again', MUST_NOT_MS)) !== undefined) {
        throw new Violation('the application received the value twice');
      }
      if (answers.some((answer) => answer !== 'the answer')) {
        throw new Violation(`the responses were ${JSON.stringify(answers)}`);
      }
    }),
  },
  {
    name: 'application',
    level: 'must',
    clause: 'Application protocol',
    rule: 'The first connection that sends ClientApp receives the logged values, and clients receive its responses.',
    needs: 'answers',
    run: asLeader(async (client, harness) => {
      const app = await harness.application(client);
      const answer = inBackground(client.expectResponse('question'));
      const delivered = await app.delivered('question');
      if (delivered === undefined) throw new Violation('the application received no LogResponse');
      app.answer(delivered, 'the answer');
      const { value } = await answer;
      if (value !== 'the answer') throw new Violation(`the client received ${JSON.stringify(value)}`);
    }),
  },
  {
    name: 'number-reused',
    level: 'extension',
    clause: 'Exactly-once execution',
    rule: 'A different value under a used number fails with the Error number-reused.',
    needs: 'answers',
    run: asLeader(async (client) => {
      await client.expectResponse('one', 1);
      const reply = await client.sendRequest('two', 1);
      if (errorCode(reply) !== 'number-reused') throw new Violation(`the agent returned ${errorCode(reply)}`);
    }),
  },
  {
    name: 'value-too-large',
    level: 'extension',
    clause: 'Maximum value size',
    rule: 'A value that costs more than 1,048,576 fails with the Error value-too-large and affects no other request.',
    needs: 'answers',
    run: asLeader(async (client) => {
      const reply = await client.sendRequest('x'.repeat(MAX_LARGE_VALUE_COST + 1));
      if (errorCode(reply) !== 'value-too-large') {
        throw new Violation(`the agent returned ${errorCode(reply)}`);
      }
      await client.expectResponse('after');
    }),
  },
  {
    name: 'resume',
    level: 'extension',
    clause: 'Sessions',
    rule: 'A session can be resumed on another connection, and a resent request receives its original response.',
    needs: 'answers',
    run: asLeader(async (client, harness) => {
      const first = await client.expectResponse('resumed', 1);
      const second = await harness.client(client.id);
      if (second.id !== client.id) {
        throw new Violation(`the agent returned session ${second.id}; expected ${client.id}`);
      }
      const again = await second.expectResponse('resumed', 1);
      if (again.entry !== first.entry) {
        throw new Violation(`the request was first at entry ${first.entry}, then at entry ${again.entry}`);
      }
    }),
  },
];

/** Handling of input other than ordinary requests. */
const STREAMS: readonly AgentCheck[] = [
  {
    name: 'not-connected',
    level: 'extension',
    clause: 'Connecting',
    rule: 'A ClientRequest before any ClientConnectRequest fails with the Error not-connected.',
    run: asLeader(async (_, harness) => {
      const connection = await harness.connect();
      connection.send({ type: MessageType.ClientRequest, request: { no: 1, value: 'early' } });
      const reply = await connection.receive(of(MessageType.Error));
      if (errorCode(reply) !== 'not-connected') throw new Violation(`the agent returned ${errorCode(reply)}`);
    }),
  },
  {
    name: 'query',
    level: 'extension',
    clause: 'Catch-up',
    rule: 'A ClientRequest with `noset` returns the value of its entry and needs no session.',
    needs: 'answers',
    run: asLeader(async (client, harness) => {
      const { entry } = await client.expectResponse('queried');
      const connection = await harness.connect();
      connection.send({ type: MessageType.ClientRequest, request: { entry, noset: true }, entry });
      const reply = await connection.receive(of(MessageType.ClientResponse));
      if (reply?.value !== 'queried') {
        throw new Violation(`for entry ${entry} the agent returned ${JSON.stringify(reply?.value)}`);
      }
    }),
  },
  {
    name: 'malformed-line',
    level: 'extension',
    clause: 'Streams',
    rule: 'A malformed object causes the Error malformed, and the connection stays open.',
    run: asLeader(async (client) => {
      client.connection.channel.write('{"type":7,"request":{"no":"one"}}\n{"type":7,\n{]\n');
      const reply = await client.connection.receive(of(MessageType.Error));
      if (errorCode(reply) !== 'malformed') throw new Violation(`the agent returned ${errorCode(reply)}`);
      await client.expectResponse('after');
    }),
  },
  {
    name: 'without-line-feed',
    level: 'extension',
    clause: 'Streams',
    rule: 'A complete object is processed immediately, whether or not a line feed follows.',
    run: asLeader(async (_, harness) => {
      const connection = await harness.connect();
      connection.channel.write('{"type":11}');
      if ((await connection.receive(of(MessageType.ClientConn))) === undefined) {
        throw new Violation('the agent did not reply');
      }
    }),
  },
  {
    name: 'no-object-first',
    level: 'must',
    clause: 'Streams',
    rule: 'No message is accepted on a connection that does not start with an object, such as one from a browser.',
    run: asLeader(async (_, harness) => {
      const connection = await harness.connect();
      connection.channel.write('POST / HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n{"type":11}\n');
      const isTaken = (message: Message): message is Message =>
        message.type === MessageType.ClientConn || message.type === MessageType.ClientRedirect;
      if ((await connection.receive(isTaken, MUST_NOT_MS)) !== undefined) {
        throw new Violation('the agent replied to a message that followed HTTP request headers');
      }
    }),
  },
];

/** Counting of votes. Each check uses a new agent, because its peers vote incorrectly. */
const COUNTING: readonly AgentCheck[] = [
  {
    name: 'majority',
    level: 'must',
    clause: 'Counting votes',
    rule: 'A response is sent only after a majority of distinct agents has accepted. Repeated votes count once.',
    needs: 'answers',
    run: (harness) =>
      unanswered(harness, 'although only it and one peer of five agents accepted, the peer repeatedly', {
        agents: 5,
        vote: (message, index) => (index === 0 ? [1, 2, 3, 4].map(() => accepted(message)) : []),
      }),
  },
  {
    name: 'vote-for-decree',
    level: 'must',
    clause: 'Counting votes',
    rule: 'An Accepted for another decree or round is not counted.',
    needs: 'answers',
    run: (harness) =>
      unanswered(harness, 'although no peer accepted its proposal', {
        agents: 3,
        vote: (message) => [
          { ...accepted(message), value: 'another' },
          { ...accepted(message), round: message.round + 1 },
        ],
      }),
  },
];

interface Votes {
  readonly agents: number;
  readonly vote: (message: AcceptRequest, peer: number) => readonly OutgoingMessage[];
}

/**
 * Asserts that a request gets no response while the peers use `vote`, and gets one as soon as they vote
 * correctly.
 */
async function unanswered(harness: AgentHarness, why: string, { agents, vote }: Votes): Promise<void> {
  const client = await harness.lead(agents);
  // Wait until the entries from the start of the term are chosen.
  await client.expectResponse('first');
  const original = harness.peers.map(({ behaviour }) => behaviour);
  for (const [index, peer] of harness.peers.entries()) {
    peer.behaviour = { ...peer.behaviour, onAcceptRequest: (message) => vote(message, index) };
  }
  let reply: Message | undefined;
  const answer = client.sendRequest('counted').then((found) => (reply = found));
  await pause(MUST_NOT_MS);
  if (reply?.type === MessageType.ClientResponse) throw new Violation(`the agent responded ${why}`);
  for (const [index, peer] of harness.peers.entries()) peer.behaviour = original[index] ?? {};
  if ((await answer)?.type !== MessageType.ClientResponse) {
    throw new Inconclusive('the request received no response even after all peers accepted');
  }
}

/** End of a term, and shutdown. */
const ENDS: readonly AgentCheck[] = [
  {
    name: 'deposed',
    level: 'must',
    clause: 'End of a term',
    rule: 'A leader that learns of a higher round ends its term and redirects clients to the new leader.',
    needs: 'answers',
    run: checkDeposed,
  },
  {
    name: 'done',
    level: 'must',
    clause: 'Done',
    rule: 'An agent exits when it receives Done from its own machine.',
    run: async (harness) => {
      await harness.start();
      harness.may_end = true;
      (await harness.connect()).send({ type: MessageType.Done });
      const end_ms = performance.now() + harness.timeout_ms;
      while (harness.subject?.exit === undefined && performance.now() < end_ms) await pause(RETRY_MS);
      if (harness.subject?.exit === undefined) {
        throw new Violation(`the agent was still running after ${harness.timeout_ms} ms`);
      }
    },
  },
];

async function checkDeposed(harness: AgentHarness): Promise<void> {
  await harness.lead();
  const [next] = harness.peers;
  if (next === undefined) return;
  const { high } = harness.rounds;
  next.send(acceptRequest(9, high, { value: 'mine' }));
  next.lead(high);
  const end_ms = performance.now() + harness.timeout_ms;
  // A client that connects before the agent learns of the new leader still gets a session.
  let result = 'nothing';
  for (;;) {
    const connection = await harness.connect();
    connection.send({ type: MessageType.ClientConnectRequest });
    const reply = await connection.receive(
      (message): message is Message => message.type !== MessageType.Empty,
    );
    connection.channel.drop();
    if (reply?.type === MessageType.ClientRedirect && reply.leaderport === String(next.port)) return;
    if (reply !== undefined) result = nameOf(reply.type);
    if (performance.now() > end_ms) {
      throw new Violation(`new clients received ${result}; expected a redirect to port ${next.port}`);
    }
    await pause(RETRY_MS);
  }
}

/** All checks for leaders, including their client and application interfaces. */
export const LEADER_CHECKS: readonly AgentCheck[] = [
  ...inRole('leader', [...ANSWERS, ...STREAMS]),
  ...COUNTING,
  ...ENDS,
];
