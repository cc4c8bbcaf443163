import { MAX_LARGE_VALUE_COST } from '../../core/types/limits.js';
import { MessageType, type AcceptRequest, type Message } from '../../core/types/message.js';
import { pause } from '../harness/inbox.js';
import { Broken, Untold } from '../common/check.js';
import { nameOf, of, type Said } from '../common/wire.js';
import { accepted, acceptRequest } from './moves.js';
import { inRole, type AgentCheck } from './role.js';
import type { AgentHarness } from './harness.js';
import { underWay, type Client } from './clients.js';

/** How long to wait for a response that must not arrive yet. */
const MUST_NOT_MS = 300;

/** Polling interval for a change of leader or an exit. */
const AGAIN_MS = 50;

/** Heartbeats to wait for. They are sent every 200 ms, well within the timeout. */
const HEARTBEATS = 5;

/** Runs `act` with the agent as leader and a connected client. */
function led(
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
    rule: 'A leader sends Heartbeats, which name it, to every other agent.',
    play: led(async (_, harness) => {
      for (const peer of harness.peers) {
        for (let n = 0; n < HEARTBEATS; n++) {
          const beat = await peer.hear(harness.patience_ms, of(MessageType.Heartbeat));
          if (beat === undefined)
            throw new Broken(`${peer.name} hears no Heartbeat any more after ${n} of them`);
          if (beat.leaderport !== String(harness.port))
            throw new Broken(`they name ${beat.leaderaddress}:${beat.leaderport} as the leader`);
        }
      }
    }),
  },
  {
    name: 'answers',
    level: 'must',
    clause: 'ClientResponse',
    rule: 'A ClientRequest is answered with its number; without an application the answer is the value.',
    play: led(async (client) => {
      const answer = await client.answered('value');
      if (answer.value !== 'value') throw new Broken(`it answers ${JSON.stringify(answer.value)}`);
    }),
  },
  {
    name: 'session-ids',
    level: 'must',
    clause: 'Sessions',
    rule: 'Every client gets an id of its own, which is never 0.',
    play: led(async (first, harness) => {
      const second = await harness.client();
      if (first.id === 0 || second.id === 0) throw new Broken('it gives the id 0');
      if (first.id === second.id) throw new Broken(`it gives the id ${first.id} twice`);
    }),
  },
  {
    name: 'asked-again',
    level: 'must',
    clause: 'Exactly-once execution',
    rule: 'A request that is sent again with its number is executed once, and gets the first answer.',
    needs: 'answers',
    play: led(async (client, harness) => {
      const app = await harness.application(client);
      const no = client.next;
      const both = underWay(Promise.all([client.answered('again', no), client.answered('again', no)]));
      const given = await app.given('again');
      if (given === undefined) throw new Untold('the application is not given the value');
      app.answer(given, 'the answer');
      const answers = (await both).map(({ value }) => value);
      if ((await app.given('again', MUST_NOT_MS)) !== undefined)
        throw new Broken('the application is given it a second time');
      if (answers.some((answer) => answer !== 'the answer'))
        throw new Broken(`the answers are ${JSON.stringify(answers)}`);
    }),
  },
  {
    name: 'application',
    level: 'must',
    clause: 'Application protocol',
    rule: 'The first connection that sends ClientApp is given what is logged, and its answers go to the clients.',
    needs: 'answers',
    play: led(async (client, harness) => {
      const app = await harness.application(client);
      const answer = underWay(client.answered('question'));
      const given = await app.given('question');
      if (given === undefined) throw new Broken('the application is given no LogResponse');
      app.answer(given, 'the answer');
      const { value } = await answer;
      if (value !== 'the answer') throw new Broken(`the client is answered ${JSON.stringify(value)}`);
    }),
  },
  {
    name: 'number-reused',
    level: 'extension',
    clause: 'Exactly-once execution',
    rule: 'Another value under a number that was used draws the Error number-reused.',
    needs: 'answers',
    play: led(async (client) => {
      await client.answered('one', 1);
      const said = await client.ask('two', 1);
      if (errorCode(said) !== 'number-reused') throw new Broken(`it draws ${errorCode(said)}`);
    }),
  },
  {
    name: 'value-too-large',
    level: 'extension',
    clause: 'Maximum value size',
    rule: 'A value that costs more than 1,048,576 draws the Error value-too-large, and nothing else suffers.',
    needs: 'answers',
    play: led(async (client) => {
      const said = await client.ask('x'.repeat(MAX_LARGE_VALUE_COST + 1));
      if (errorCode(said) !== 'value-too-large') throw new Broken(`it draws ${errorCode(said)}`);
      await client.answered('after');
    }),
  },
  {
    name: 'resume',
    level: 'extension',
    clause: 'Sessions',
    rule: 'A session can be gone on with on another connection, and what was asked is answered as the first time.',
    needs: 'answers',
    play: led(async (client, harness) => {
      const first = await client.answered('resumed', 1);
      const second = await harness.client(client.id);
      if (second.id !== client.id)
        throw new Broken(`it gives session ${second.id} in the place of ${client.id}`);
      const again = await second.answered('resumed', 1);
      if (again.entry !== first.entry)
        throw new Broken(`it is at entry ${first.entry} first, and then ${again.entry}`);
    }),
  },
];

/** Handling of input other than ordinary requests. */
const STREAMS: readonly AgentCheck[] = [
  {
    name: 'not-connected',
    level: 'extension',
    clause: 'Connecting',
    rule: 'A ClientRequest before any ClientConnectRequest draws the Error not-connected.',
    play: led(async (_, harness) => {
      const connection = await harness.connect();
      connection.say({ type: MessageType.ClientRequest, request: { no: 1, value: 'early' } });
      const said = await connection.hear(of(MessageType.Error));
      if (errorCode(said) !== 'not-connected') throw new Broken(`it draws ${errorCode(said)}`);
    }),
  },
  {
    name: 'query',
    level: 'extension',
    clause: 'Catch-up',
    rule: 'A ClientRequest with `noset` is answered with the value of its entry, without a session.',
    needs: 'answers',
    play: led(async (client, harness) => {
      const { entry } = await client.answered('queried');
      const connection = await harness.connect();
      connection.say({ type: MessageType.ClientRequest, request: { entry, noset: true }, entry });
      const said = await connection.hear(of(MessageType.ClientResponse));
      if (said?.value !== 'queried')
        throw new Broken(`for entry ${entry} it says ${JSON.stringify(said?.value)}`);
    }),
  },
  {
    name: 'malformed-line',
    level: 'extension',
    clause: 'Streams',
    rule: 'A malformed object draws the Error malformed, and the connection goes on.',
    play: led(async (client) => {
      client.connection.talk.write('{"type":7,"request":{"no":"one"}}\n{"type":7,\n{]\n');
      const said = await client.connection.hear(of(MessageType.Error));
      if (errorCode(said) !== 'malformed') throw new Broken(`it draws ${errorCode(said)}`);
      await client.answered('after');
    }),
  },
  {
    name: 'without-line-feed',
    level: 'extension',
    clause: 'Streams',
    rule: 'An object that is complete is handled at once, whether or not a line feed follows.',
    play: led(async (_, harness) => {
      const connection = await harness.connect();
      connection.talk.write('{"type":11}');
      if ((await connection.hear(of(MessageType.ClientConn))) === undefined)
        throw new Broken('it is not answered');
    }),
  },
  {
    name: 'no-object-first',
    level: 'must',
    clause: 'Streams',
    rule: 'Nothing is taken for a message on a connection that does not begin with an object, such as a browser’s.',
    play: led(async (_, harness) => {
      const connection = await harness.connect();
      connection.talk.write('POST / HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n{"type":11}\n');
      const isTaken = (message: Message): message is Message =>
        message.type === MessageType.ClientConn || message.type === MessageType.ClientRedirect;
      if ((await connection.hear(isTaken, MUST_NOT_MS)) !== undefined)
        throw new Broken('it answers the message behind the head of a request of HTTP');
    }),
  },
];

/** Counting of votes. Each check uses a new agent, because its peers vote incorrectly. */
const COUNTING: readonly AgentCheck[] = [
  {
    name: 'majority',
    level: 'must',
    clause: 'Counting votes',
    rule: 'A request is answered when a majority has accepted: distinct agents, however often each one says it.',
    needs: 'answers',
    play: (harness) =>
      unanswered(
        harness,
        'and of five agents only itself and one more have accepted, which said it several times',
        {
          agents: 5,
          vote: (message, index) => (index === 0 ? [1, 2, 3, 4].map(() => accepted(message)) : []),
        },
      ),
  },
  {
    name: 'vote-for-decree',
    level: 'must',
    clause: 'Counting votes',
    rule: 'An Accepted with another decree, or of another round, counts for nothing.',
    needs: 'answers',
    play: (harness) =>
      unanswered(harness, 'and nobody else has accepted what it proposed', {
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
  readonly vote: (message: AcceptRequest, peer: number) => readonly Said[];
}

/**
 * Asserts that a request gets no response while the peers use `vote`, and gets one as soon as they vote
 * correctly.
 */
async function unanswered(harness: AgentHarness, why: string, { agents, vote }: Votes): Promise<void> {
  const client = await harness.lead(agents);
  // Wait until the entries from the start of the term are chosen.
  await client.answered('first');
  const honest = harness.peers.map(({ habits }) => habits);
  for (const [index, peer] of harness.peers.entries())
    peer.habits = { ...peer.habits, onAcceptRequest: (message) => vote(message, index) };
  let said: Message | undefined;
  const answer = client.ask('counted').then((found) => (said = found));
  await pause(MUST_NOT_MS);
  if (said?.type === MessageType.ClientResponse) throw new Broken(`it answers, ${why}`);
  for (const [index, peer] of harness.peers.entries()) peer.habits = honest[index] ?? {};
  if ((await answer)?.type !== MessageType.ClientResponse)
    throw new Untold('the request is not answered either when all have accepted');
}

/** End of a term, and shutdown. */
const ENDS: readonly AgentCheck[] = [
  {
    name: 'deposed',
    level: 'must',
    clause: 'End of a term',
    rule: 'A leader that hears of a higher round ends its reign, and sends clients to the new leader.',
    needs: 'answers',
    play: playDeposed,
  },
  {
    name: 'done',
    level: 'must',
    clause: 'Done',
    rule: 'Upon a Done from its own machine an agent ends.',
    play: async (harness) => {
      await harness.start();
      harness.may_end = true;
      (await harness.connect()).say({ type: MessageType.Done });
      const end_ms = performance.now() + harness.patience_ms;
      while (harness.subject?.exit === undefined && performance.now() < end_ms) await pause(AGAIN_MS);
      if (harness.subject?.exit === undefined) throw new Broken(`it goes on for ${harness.patience_ms} ms`);
    },
  },
];

async function playDeposed(harness: AgentHarness): Promise<void> {
  await harness.lead();
  const [next] = harness.peers;
  if (next === undefined) return;
  const { high } = harness.rounds;
  next.say(acceptRequest(9, high, { value: 'mine' }));
  next.reign(high);
  const end_ms = performance.now() + harness.patience_ms;
  // A client that connects before the agent learns of the new leader still gets a session.
  let told = 'nothing';
  for (;;) {
    const connection = await harness.connect();
    connection.say({ type: MessageType.ClientConnectRequest });
    const said = await connection.hear((message): message is Message => message.type !== MessageType.Empty);
    connection.talk.drop();
    if (said?.type === MessageType.ClientRedirect && said.leaderport === String(next.port)) return;
    if (said !== undefined) told = nameOf(said.type);
    if (performance.now() > end_ms)
      throw new Broken(`clients that connect are told ${told}, and not to go to port ${next.port}`);
    await pause(AGAIN_MS);
  }
}

/** All checks for leaders, including their client and application interfaces. */
export const LEADER_CHECKS: readonly AgentCheck[] = [
  ...inRole('leader', [...ANSWERS, ...STREAMS]),
  ...COUNTING,
  ...ENDS,
];
