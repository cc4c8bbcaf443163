import { CLIENT_IDS_PER_ROUND, MessageType } from '../../core/types/message.js';
import { MAX_ROUND } from '../../core/types/limits.js';
import { pause } from '../harness/inbox.js';
import { Broken, Untold, type Check } from '../common/check.js';
import type { Said } from '../common/wire.js';
import type { ClientHarness } from './harness.js';
import { ANSWERED, type Fate } from './stand-in.js';

type ClientCheck = Check<ClientHarness>;

/** Contains every kind of character that encoders treat specially, and white space at both ends. */
const ANY_TEXT = '  \u00e9 \u6f22 \u{1f600} \u2028 "quoted" \\ / <&> \u007f {}[] $HOME *  ';

/** Connecting and parsing. */
const BASICS: readonly ClientCheck[] = [
  {
    name: 'hello',
    level: 'must',
    clause: 'Connecting',
    rule: 'A client says ClientConnectRequest, then its ClientRequest, and gives the answer of the ClientResponse.',
    play: (harness) => harness.answered('first'),
  },
  {
    name: 'numbers',
    level: 'must',
    clause: 'Sessions',
    rule: 'Each number of a session stands for one request.',
    needs: 'hello',
    play: async (harness) => {
      for (const value of ['one', 'two', 'three']) await harness.answered(value);
    },
  },
  {
    name: 'large-numbers',
    level: 'must',
    clause: 'Objects',
    rule: 'Ids are whole numbers up to 2^53 − 1, and are repeated as they came.',
    needs: 'hello',
    play: async (harness) => {
      harness.nodes.next_id = (MAX_ROUND - 1) * CLIENT_IDS_PER_ROUND + CLIENT_IDS_PER_ROUND - 9;
      await harness.answered('large');
      await harness.answered('larger');
    },
  },
  {
    name: 'any-text',
    level: 'must',
    clause: 'Objects',
    rule: 'A value is any text, and comes back equal: never cut, trimmed or normalised.',
    needs: 'hello',
    play: (harness) => harness.answered(ANY_TEXT),
  },
  {
    name: 'zero-values',
    level: 'must',
    clause: 'Objects',
    rule: 'What is absent has its zero value: an answer without `value` is the empty one.',
    needs: 'hello',
    play: async (harness) => {
      harness.nodes.answerTo = () => '';
      await harness.answered('say nothing');
    },
  },
  {
    name: 'unknown-fields',
    level: 'must',
    clause: 'Objects',
    rule: 'Fields that a receiver does not know are disregarded.',
    needs: 'hello',
    play: async (harness) => {
      const unknown = { colour: 'blue', shape: { type: 3, sides: [1, 2, null] } };
      harness.nodes.say = (talk, message) => talk.say({ ...message, ...unknown });
      await harness.answered('blue');
    },
  },
  {
    name: 'pieces',
    level: 'must',
    clause: 'Streams',
    rule: 'A message ends with its line, wherever the network cuts it.',
    needs: 'hello',
    play: async (harness) => {
      harness.nodes.answerTo = (value) => `\u{1f600} ${value} \u6f22`;
      // Chain the writes so that the messages stay in order.
      let before = Promise.resolve();
      harness.nodes.say = (talk, message) => {
        before = before.then(() => talk.sayInPieces(message, () => pause(1)));
      };
      await harness.answered('in pieces');
    },
  },
  {
    name: 'order',
    level: 'must',
    clause: 'Responses',
    rule: 'Answers are told apart by `request`, in whatever order they come.',
    needs: 'hello',
    play: playOrder,
  },
];

async function playOrder(harness: ClientHarness): Promise<void> {
  const held: [Said, () => void][] = [];
  const answerHeld = (): void => {
    for (const [, say] of held.splice(0).reverse()) say();
  };
  let timer: NodeJS.Timeout | undefined;
  harness.nodes.fateOf = ({ answer, talk }) => {
    held.push([answer, () => talk.say(answer)]);
    // A client without pipelining sends nothing more, so respond after a pause.
    clearTimeout(timer);
    timer = setTimeout(answerHeld, 100);
    return { is_executed: true, then: 'wait' };
  };
  const values = ['one', 'two', 'three'];
  const told = await Promise.all(values.map((value) => harness.ask(value)));
  for (const [index, value] of values.entries()) await harness.answered(value, told[index]);
}

/** Leader discovery. */
const LEADERS: readonly ClientCheck[] = [
  {
    name: 'redirect',
    level: 'must',
    clause: 'Connecting',
    rule: 'Upon a ClientRedirect the client connects there, and starts over.',
    needs: 'hello',
    play: async (harness) => {
      harness.nodes.lead(2);
      harness.knows(0);
      await harness.answered('redirected');
    },
  },
  {
    name: 'redirect-to-name',
    level: 'extension',
    clause: 'ClientRedirect',
    rule: 'A leader may be named by a name instead of an IPv4 address.',
    needs: 'redirect',
    play: async (harness) => {
      harness.nodes.host = 'localhost';
      harness.nodes.lead(1);
      harness.knows(0);
      await harness.answered('by name');
    },
  },
  {
    name: 'new-leader',
    level: 'must',
    clause: 'Connecting',
    rule: 'A ClientRedirect may also answer a ClientRequest: the node has ceased to lead, and did not take it.',
    needs: 'redirect',
    play: async (harness) => {
      await harness.answered('before');
      harness.nodes.lead(1);
      await harness.answered('after');
    },
  },
  {
    name: 'patience',
    level: 'must',
    clause: 'Connecting',
    rule: 'While no leader is known a node says nothing yet, and the client waits or tries others.',
    needs: 'hello',
    play: async (harness) => {
      harness.nodes.lead(undefined);
      const told = harness.ask('patient');
      await pause(700);
      harness.nodes.lead(0);
      await harness.answered('patient', await told);
    },
  },
  {
    name: 'next-address',
    level: 'should',
    clause: 'Connecting',
    rule: 'When a node is gone, the client tries the next address that it knows.',
    needs: 'hello',
    play: async (harness) => {
      await harness.nodes.stop(0);
      harness.nodes.lead(1);
      await harness.answered('next');
    },
  },
  {
    name: 'circle',
    level: 'should',
    clause: 'Connecting',
    rule: 'A client limits how many redirects it follows in a row, and then tries the next address that it knows.',
    needs: 'redirect',
    play: playCircle,
  },
  {
    name: 'members',
    level: 'extension',
    clause: 'ClientConn',
    rule: 'Addresses in `members` of a ClientConn are asked, too, when the others are gone.',
    needs: 'hello',
    play: async (harness) => {
      harness.nodes.members = [0, 1, 2].map((node) => harness.nodes.addressOf(node)).join(',');
      harness.knows(0);
      await harness.answered('before');
      harness.nodes.lead(1);
      await harness.nodes.stop(0);
      await harness.answered('after');
    },
  },
  {
    name: 'cluster',
    level: 'extension',
    clause: 'Connecting',
    rule: 'A client repeats the `cluster` of a ClientConn when it connects again, and so stays with it.',
    needs: 'redirect',
    play: async (harness) => {
      harness.nodes.cluster = '5f0c8e1a27b3d964';
      harness.knows(0, 1);
      await harness.answered('before');
      harness.nodes.lead(1);
      await harness.nodes.stop(0);
      await harness.answered('after');
      const { wanted, cluster } = harness.nodes;
      if (wanted !== cluster)
        throw new Broken(`it was told "${cluster}", and says "${wanted ?? ''}" to the next node`);
    },
  },
];

async function playCircle(harness: ClientHarness): Promise<void> {
  const { nodes } = harness;
  nodes.lead(1);
  // Node 0 redirects to itself, while node 1 is the leader.
  const [, port = ''] = nodes.addressOf(0).split(':');
  nodes.say = (talk, message) =>
    talk.say(message.type === MessageType.ClientRedirect ? { ...message, leaderport: port } : message);
  harness.knows(0, 1);
  await harness.answered('round and round');
}

/** Requests with an unknown outcome. */
const DOUBTS: readonly ClientCheck[] = [
  {
    name: 'once',
    level: 'must',
    clause: 'Exactly-once execution',
    rule: 'What may have happened is never asked for anew: the client asks again with the same id and number, or gives up.',
    needs: 'hello',
    play: async (harness) => {
      await harness.answered('before');
      harness.nodes.fateOf = ({ value, n }) => (value === 'lost' && n === 1 ? LOST : ANSWERED);
      await harness.answeredOrFailed('lost');
    },
  },
  {
    name: 'resume',
    level: 'extension',
    clause: 'Sessions',
    rule: 'A client that has lost its connection goes on with its session, and gets the first answer.',
    needs: 'once',
    play: async (harness) => {
      await harness.answered('before');
      harness.nodes.fateOf = ({ n }) => (n === 1 ? LOST : ANSWERED);
      await harness.answered('lost');
      if (harness.nodes.resumed === 0) throw new Broken('it goes on in another session');
    },
  },
  {
    name: 'resumed-numbers',
    level: 'must',
    clause: 'Sessions',
    rule: "In a session gone on with, new requests are numbered from ClientConn's `no` on, or higher.",
    needs: 'resume',
    play: async (harness) => {
      harness.nodes.fateOf = ({ n }) => {
        if (n > 0) return ANSWERED;
        // Set only now, so that the session starts with a lower number.
        harness.nodes.first_number = 500;
        return { is_executed: false, then: 'drop' };
      };
      await harness.answered('lost');
      let no = 0;
      harness.nodes.fateOf = ({ answer }) => {
        no = (answer['request'] as { no: number }).no;
        return ANSWERED;
      };
      await harness.answered('next');
      if (no < 500) throw new Broken(`ClientConn said 500, and the next new request has number ${no}`);
    },
  },
  ...(['overloaded', 'timeout', 'answer-forgotten'] as const).map(afterError),
];

const LOST: Fate = { is_executed: true, then: 'drop' };

/** Builds the check for one error code. The three codes cover the three certainties. */
function afterError(code: 'overloaded' | 'timeout' | 'answer-forgotten'): ClientCheck {
  const happened = code !== 'overloaded';
  const rules = {
    overloaded: 'did not happen: the client asks again, or says that it failed',
    timeout: 'may have happened: the client asks again with the same id and number, or says that it failed',
    'answer-forgotten': 'has happened, and its answer is gone: the client says so, and asks for nothing anew',
  };
  return {
    name: `error-${code}`,
    level: 'must',
    clause: 'Errors',
    rule: `A request that ends in the Error ${code} ${rules[code]}.`,
    needs: 'hello',
    play: async (harness) => {
      const isLasting = code === 'answer-forgotten';
      harness.nodes.fateOf = ({ n }) =>
        n === 0 || isLasting ? { is_executed: happened, then: code } : ANSWERED;
      const told = await harness.ask('doubtful');
      if (told.answer !== undefined) {
        if (isLasting)
          throw new Broken(`it gives the answer ${JSON.stringify(told.answer)}, and there is none`);
        return harness.answered('doubtful', told);
      }
      if (happened && told.certainty === 'definite')
        throw new Broken('it says that the request definitely did not happen, and it did');
      if (isLasting && told.certainty === 'unknown')
        throw new Broken('it says that the request may not have happened, and it was told that it did');
    },
  };
}

const READS: readonly ClientCheck[] = [
  {
    name: 'reads',
    level: 'extension',
    clause: 'Reads',
    rule: 'What changes nothing may be asked with `read`, and is answered off the log.',
    needs: 'hello',
    play: async (harness) => {
      const { asker } = harness;
      if (asker.read === undefined) throw new Untold('only a driver can be told to read');
      let reads = 0;
      harness.nodes.fateOf = ({ is_read, answer, talk }) => {
        if (!is_read) return ANSWERED;
        reads++;
        talk.say({ ...answer, read: true });
        return { is_executed: false, then: 'wait' };
      };
      await harness.answered('look', await asker.read('look', harness.patience_ms));
      if (reads === 0) throw new Broken('it asks without `read`');
    },
  },
  {
    name: 'watch',
    level: 'extension',
    clause: 'Watches',
    rule: 'A watched read gives each new answer, goes on at another node, and never back to an older one.',
    play: playWatch,
  },
];

/** The first node responds and disconnects. The second sends an older response before a newer one. */
async function playWatch(harness: ClientHarness): Promise<void> {
  const { asker, nodes, patience_ms } = harness;
  if (asker.watch === undefined) throw new Untold('only a driver can be told to watch');
  const seen: number[] = [];
  let leave = (): void => undefined;
  nodes.onWatch = (talk, { request: { no }, entry: known }) => {
    leave = () => talk.drop();
    for (const entry of seen.push(known) === 1 ? [5] : [3, 7]) {
      const request = { no, entry };
      const value = `after ${entry}`;
      talk.say({ type: MessageType.ClientResponse, request, entry, value, read: true, watch: true });
    }
  };
  const next = asker.watch('look');
  const first = await next(patience_ms);
  leave();
  const told = JSON.stringify([first, await next(patience_ms)]);
  if (told !== '["after 5","after 7"]')
    throw new Broken(`it gives ${told}; the answers were "after 5" and "after 7", and an older one between`);
  if (seen[1] !== 5) throw new Broken(`it has seen entry 5, and says ${seen[1] ?? 0} to the next node`);
}

/** All checks for clients. */
export const CLIENT_CHECKS: readonly ClientCheck[] = [...BASICS, ...LEADERS, ...DOUBTS, ...READS];
