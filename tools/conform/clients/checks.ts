import { CLIENT_IDS_PER_ROUND, MessageType } from '../../../src/core/types/message.js';
import { MAX_ROUND } from '../../../src/core/types/limits.js';
import { pause } from '../harness/inbox.js';
import { Violation, Inconclusive, type Check } from '../common/check.js';
import type { OutgoingMessage } from '../common/wire.js';
import type { ClientHarness } from './harness.js';
import { ANSWERED, type ScriptedOutcome } from './mock-cluster.js';

type ClientCheck = Check<ClientHarness>;

/** Contains every kind of character that encoders treat specially, and white space at both ends. */
const ANY_TEXT = '  \u00e9 \u6f22 \u{1f600} \u2028 "quoted" \\ / <&> \u007f {}[] $HOME *  ';

/** Connecting and parsing. */
const BASICS: readonly ClientCheck[] = [
  {
    name: 'hello',
    level: 'must',
    clause: 'Connecting',
    rule: 'A client sends ClientConnectRequest, then its ClientRequest, and returns the value of the ClientResponse.',
    run: (harness) => harness.expectResponse('first'),
  },
  {
    name: 'numbers',
    level: 'must',
    clause: 'Sessions',
    rule: 'Each number of a session identifies one request.',
    needs: 'hello',
    run: async (harness) => {
      for (const value of ['one', 'two', 'three']) await harness.expectResponse(value);
    },
  },
  {
    name: 'large-numbers',
    level: 'must',
    clause: 'Objects',
    rule: 'Ids are integers up to 2^53 − 1 and are repeated exactly.',
    needs: 'hello',
    run: async (harness) => {
      harness.nodes.next_id = (MAX_ROUND - 1) * CLIENT_IDS_PER_ROUND + CLIENT_IDS_PER_ROUND - 9;
      await harness.expectResponse('large');
      await harness.expectResponse('larger');
    },
  },
  {
    name: 'any-text',
    level: 'must',
    clause: 'Objects',
    rule: 'A value may be any text and is returned unchanged, without truncation, trimming or normalization.',
    needs: 'hello',
    run: (harness) => harness.expectResponse(ANY_TEXT),
  },
  {
    name: 'zero-values',
    level: 'must',
    clause: 'Objects',
    rule: 'An absent field has its zero value, so a response without `value` is empty.',
    needs: 'hello',
    run: async (harness) => {
      harness.nodes.responseFor = () => '';
      await harness.expectResponse('empty response');
    },
  },
  {
    name: 'unknown-fields',
    level: 'must',
    clause: 'Objects',
    rule: 'Unknown fields are ignored.',
    needs: 'hello',
    run: async (harness) => {
      const unknown = { colour: 'blue', shape: { type: 3, sides: [1, 2, null] } };
      harness.nodes.send = (channel, message) => channel.send({ ...message, ...unknown });
      await harness.expectResponse('blue');
    },
  },
  {
    name: 'pieces',
    level: 'must',
    clause: 'Streams',
    rule: 'A message ends at its line feed, regardless of how TCP fragments it.',
    needs: 'hello',
    run: async (harness) => {
      harness.nodes.responseFor = (value) => `\u{1f600} ${value} \u6f22`;
      // Chain the writes so that the messages stay in order.
      let before = Promise.resolve();
      harness.nodes.send = (channel, message) => {
        before = before.then(() => channel.sendFragmented(message, () => pause(1)));
      };
      await harness.expectResponse('in pieces');
    },
  },
  {
    name: 'order',
    level: 'must',
    clause: 'Responses',
    rule: 'Responses are matched by `request`, regardless of their order.',
    needs: 'hello',
    run: checkOrder,
  },
];

async function checkOrder(harness: ClientHarness): Promise<void> {
  const held: [OutgoingMessage, () => void][] = [];
  const answerHeld = (): void => {
    for (const [, send] of held.splice(0).reverse()) send();
  };
  let timer: NodeJS.Timeout | undefined;
  harness.nodes.outcomeOf = ({ answer, channel }) => {
    held.push([answer, () => channel.send(answer)]);
    // A client without pipelining sends nothing more, so respond after a pause.
    clearTimeout(timer);
    timer = setTimeout(answerHeld, 100);
    return { is_executed: true, then: 'wait' };
  };
  const values = ['one', 'two', 'three'];
  const result = await Promise.all(values.map((value) => harness.sendRequest(value)));
  for (const [index, value] of values.entries()) await harness.expectResponse(value, result[index]);
}

/** Leader discovery. */
const LEADERS: readonly ClientCheck[] = [
  {
    name: 'redirect',
    level: 'must',
    clause: 'Connecting',
    rule: 'On a ClientRedirect, the client connects to the given address and starts again.',
    needs: 'hello',
    run: async (harness) => {
      harness.nodes.lead(2);
      harness.startWith(0);
      await harness.expectResponse('redirected');
    },
  },
  {
    name: 'redirect-to-name',
    level: 'extension',
    clause: 'ClientRedirect',
    rule: 'A redirect may contain a host name instead of an IPv4 address.',
    needs: 'redirect',
    run: async (harness) => {
      harness.nodes.host = 'localhost';
      harness.nodes.lead(1);
      harness.startWith(0);
      await harness.expectResponse('by name');
    },
  },
  {
    name: 'new-leader',
    level: 'must',
    clause: 'Connecting',
    rule: 'A ClientRequest may also receive a ClientRedirect, if the node has lost leadership and did not accept it.',
    needs: 'redirect',
    run: async (harness) => {
      await harness.expectResponse('before');
      harness.nodes.lead(1);
      await harness.expectResponse('after');
    },
  },
  {
    name: 'patience',
    level: 'must',
    clause: 'Connecting',
    rule: 'A node that knows no leader defers its reply, and the client waits or tries other nodes.',
    needs: 'hello',
    run: async (harness) => {
      harness.nodes.lead(undefined);
      const result = harness.sendRequest('patient');
      await pause(700);
      harness.nodes.lead(0);
      await harness.expectResponse('patient', await result);
    },
  },
  {
    name: 'next-address',
    level: 'should',
    clause: 'Connecting',
    rule: 'When a node is down, the client tries its next known address.',
    needs: 'hello',
    run: async (harness) => {
      await harness.nodes.stop(0);
      harness.nodes.lead(1);
      await harness.expectResponse('next');
    },
  },
  {
    name: 'circle',
    level: 'should',
    clause: 'Connecting',
    rule: 'A client limits the number of consecutive redirects, and then tries its next known address.',
    needs: 'redirect',
    run: checkRedirectLoop,
  },
  {
    name: 'members',
    level: 'extension',
    clause: 'ClientConn',
    rule: 'The client also tries the addresses in `members` of a ClientConn when the others are down.',
    needs: 'hello',
    run: async (harness) => {
      harness.nodes.members = [0, 1, 2].map((node) => harness.nodes.addressOf(node)).join(',');
      harness.startWith(0);
      await harness.expectResponse('before');
      harness.nodes.lead(1);
      await harness.nodes.stop(0);
      await harness.expectResponse('after');
    },
  },
  {
    name: 'cluster',
    level: 'extension',
    clause: 'Connecting',
    rule: 'A client repeats the `cluster` of a ClientConn when it reconnects, so that it stays with that cluster.',
    needs: 'redirect',
    run: async (harness) => {
      harness.nodes.cluster = '5f0c8e1a27b3d964';
      harness.startWith(0, 1);
      await harness.expectResponse('before');
      harness.nodes.lead(1);
      await harness.nodes.stop(0);
      await harness.expectResponse('after');
      const { wanted, cluster } = harness.nodes;
      if (wanted !== cluster) {
        throw new Violation(
          `the client received the cluster "${cluster}", but sent "${wanted ?? ''}" to the next node`,
        );
      }
    },
  },
];

async function checkRedirectLoop(harness: ClientHarness): Promise<void> {
  const { nodes } = harness;
  nodes.lead(1);
  // Node 0 redirects to itself, while node 1 is the leader.
  const [, port = ''] = nodes.addressOf(0).split(':');
  nodes.send = (channel, message) =>
    channel.send(message.type === MessageType.ClientRedirect ? { ...message, leaderport: port } : message);
  harness.startWith(0, 1);
  await harness.expectResponse('round and round');
}

/** Requests with an unknown outcome. */
const RETRIES: readonly ClientCheck[] = [
  {
    name: 'once',
    level: 'must',
    clause: 'Exactly-once execution',
    rule: 'A request with an unknown outcome is retried with the same id and number or abandoned, never submitted as a new request.',
    needs: 'hello',
    run: async (harness) => {
      await harness.expectResponse('before');
      harness.nodes.outcomeOf = ({ value, n }) => (value === 'lost' && n === 1 ? LOST : ANSWERED);
      await harness.expectResponseOrFailure('lost');
    },
  },
  {
    name: 'resume',
    level: 'extension',
    clause: 'Sessions',
    rule: 'A client that has lost its connection resumes its session and receives the original response.',
    needs: 'once',
    run: async (harness) => {
      await harness.expectResponse('before');
      harness.nodes.outcomeOf = ({ n }) => (n === 1 ? LOST : ANSWERED);
      await harness.expectResponse('lost');
      if (harness.nodes.resumed === 0) throw new Violation('the client continued in a new session');
    },
  },
  {
    name: 'resumed-numbers',
    level: 'must',
    clause: 'Sessions',
    rule: 'In a resumed session, new requests have a number of at least `no` in the ClientConn.',
    needs: 'resume',
    run: async (harness) => {
      harness.nodes.outcomeOf = ({ n }) => {
        if (n > 0) return ANSWERED;
        // Set only now, so that the session starts with a lower number.
        harness.nodes.first_number = 500;
        return { is_executed: false, then: 'drop' };
      };
      await harness.expectResponse('lost');
      let no = 0;
      harness.nodes.outcomeOf = ({ answer }) => {
        no = (answer['request'] as { no: number }).no;
        return ANSWERED;
      };
      await harness.expectResponse('next');
      if (no < 500) throw new Violation(`ClientConn had no 500, but the next new request has number ${no}`);
    },
  },
  ...(['overloaded', 'timeout', 'answer-forgotten'] as const).map(afterError),
];

const LOST: ScriptedOutcome = { is_executed: true, then: 'drop' };

/** Builds the check for one error code. The three codes cover the three certainties. */
function afterError(code: 'overloaded' | 'timeout' | 'answer-forgotten'): ClientCheck {
  const happened = code !== 'overloaded';
  const rules = {
    overloaded: 'was not executed: the client retries or reports a failure',
    timeout: 'may have been executed: the client retries with the same id and number, or reports a failure',
    'answer-forgotten':
      'was executed but has no response: the client reports that and does not submit it again',
  };
  return {
    name: `error-${code}`,
    level: 'must',
    clause: 'Errors',
    rule: `A request that fails with the Error ${code} ${rules[code]}.`,
    needs: 'hello',
    run: async (harness) => {
      const is_lasting = code === 'answer-forgotten';
      harness.nodes.outcomeOf = ({ n }) =>
        n === 0 || is_lasting ? { is_executed: happened, then: code } : ANSWERED;
      const result = await harness.sendRequest('doubtful');
      if (result.answer !== undefined) {
        if (is_lasting) {
          throw new Violation(
            `the client returned the response ${JSON.stringify(result.answer)} although there is none`,
          );
        }
        return harness.expectResponse('doubtful', result);
      }
      if (happened && result.certainty === 'definite') {
        throw new Violation('the client reported a definite failure although the request was executed');
      }
      if (is_lasting && result.certainty === 'unknown') {
        throw new Violation(
          'the client reported an unknown outcome although the error means that the request was executed',
        );
      }
    },
  };
}

const READS: readonly ClientCheck[] = [
  {
    name: 'reads',
    level: 'extension',
    clause: 'Reads',
    rule: 'A request that changes no state may set `read`, and is then served without a log entry.',
    needs: 'hello',
    run: async (harness) => {
      const { driver } = harness;
      if (driver.read === undefined) throw new Inconclusive('reads can be tested only with --driver');
      let reads = 0;
      harness.nodes.outcomeOf = ({ is_read, answer, channel }) => {
        if (!is_read) return ANSWERED;
        reads++;
        channel.send({ ...answer, read: true });
        return { is_executed: false, then: 'wait' };
      };
      await harness.expectResponse('look', await driver.read('look', harness.timeout_ms));
      if (reads === 0) throw new Violation('the client sent the request without `read`');
    },
  },
  {
    name: 'watch',
    level: 'extension',
    clause: 'Watches',
    rule: 'A watch returns each new response, resumes on another node, and never returns an older response.',
    run: checkWatch,
  },
];

/** The first node responds and disconnects. The second sends an older response before a newer one. */
async function checkWatch(harness: ClientHarness): Promise<void> {
  const { driver, nodes, timeout_ms } = harness;
  if (driver.watch === undefined) throw new Inconclusive('watches can be tested only with --driver');
  const seen: number[] = [];
  let leave = (): void => undefined;
  nodes.onWatch = (channel, { request: { no }, entry: known }) => {
    leave = () => channel.drop();
    for (const entry of seen.push(known) === 1 ? [5] : [3, 7]) {
      const request = { no, entry };
      const value = `after ${entry}`;
      channel.send({ type: MessageType.ClientResponse, request, entry, value, read: true, watch: true });
    }
  };
  const next = driver.watch('look');
  const first = await next(timeout_ms);
  leave();
  const result = JSON.stringify([first, await next(timeout_ms)]);
  if (result !== '["after 5","after 7"]') {
    throw new Violation(
      `the client returned ${result}; expected "after 5" and "after 7", without the older response between them`,
    );
  }
  if (seen[1] !== 5) {
    throw new Violation(`the client had seen entry 5, but sent entry ${seen[1] ?? 0} to the next node`);
  }
}

/** All checks for clients. */
export const CLIENT_CHECKS: readonly ClientCheck[] = [...BASICS, ...LEADERS, ...RETRIES, ...READS];
