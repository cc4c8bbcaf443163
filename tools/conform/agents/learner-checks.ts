import { MessageType } from '../../../src/core/types/message.js';
import { textOf } from '../../../src/core/types/value.js';
import { pause } from '../harness/inbox.js';
import { Violation } from '../common/check.js';
import { of } from '../common/wire.js';
import { acceptedBy, follow, type DecreeSpec } from './steps.js';
import type { AgentCheck } from './role.js';
import { withPeers, MUST_NOT_MS } from './fixture.js';
import type { AgentHarness } from './harness.js';

const CHOSEN: DecreeSpec = { value: 'agreed upon', id: 77, no: 1 };

/** Polling interval for a query whose result is expected to change. */
const RETRY_MS = 50;

/** Queries an entry; undefined if the agent returns no value. */
async function query(harness: AgentHarness, entry: number): Promise<string | undefined> {
  const connection = await harness.connect();
  connection.send({ type: MessageType.ClientRequest, request: { entry, noset: true }, entry });
  const reply = await connection.receive(
    (message) => message.type === MessageType.ClientResponse || message.type === MessageType.Error,
  );
  connection.channel.drop();
  return reply?.type === MessageType.ClientResponse ? textOf(reply.value) : undefined;
}

/** All checks of when an agent may treat an entry as chosen. Each agent starts with an empty log. */
export const LEARNER_CHECKS: readonly AgentCheck[] = [
  {
    name: 'unchosen',
    level: 'must',
    clause: 'Commit notifications',
    rule: 'A decree that is only accepted is not delivered to a client, application or log reader (counterexample 7).',
    needs: 'accept',
    run: withPeers(async ({ harness, one, entry, middle }) => {
      await follow(harness, one, middle);
      const app = await harness.connectApp();
      await acceptedBy(harness, one, entry, middle, CHOSEN);
      if ((await query(harness, entry)) === CHOSEN.value) {
        throw new Violation('the agent returned the value to a query');
      }
      const is_it = of(MessageType.LogResponse, ({ value }) => value === CHOSEN.value);
      if ((await app.receive(is_it, MUST_NOT_MS)) !== undefined) {
        throw new Violation('the agent sent the value to an application');
      }
    }),
  },
  {
    name: 'notice',
    level: 'extension',
    clause: 'Commit notifications',
    rule: "An entry below the leader's `committed` is chosen if it was accepted in that leader's round.",
    needs: 'unchosen',
    run: withPeers(async ({ harness, one, middle }) => {
      await follow(harness, one, middle);
      await acceptedBy(harness, one, 0, middle, CHOSEN);
      one.lead(middle, 1);
      const end_ms = performance.now() + harness.timeout_ms;
      while ((await query(harness, 0)) !== CHOSEN.value) {
        if (performance.now() > end_ms) {
          throw new Violation('the agent did not return the value of the entry to a query');
        }
        await pause(RETRY_MS);
      }
    }),
  },
];
