import { MessageType } from '../../core/types/message.js';
import { textOf } from '../../core/types/value.js';
import { pause } from '../harness/inbox.js';
import { Broken } from '../common/check.js';
import { of } from '../common/wire.js';
import { acceptedBy, follow, type Wanted } from './moves.js';
import type { AgentCheck } from './role.js';
import { among, MUST_NOT_MS } from './table.js';
import type { AgentHarness } from './harness.js';

const CHOSEN: Wanted = { value: 'agreed upon', id: 77, no: 1 };

/** Polling interval for a query whose result is expected to change. */
const AGAIN_MS = 50;

/** Queries an entry; undefined if the agent returns no value. */
async function query(harness: AgentHarness, entry: number): Promise<string | undefined> {
  const connection = await harness.connect();
  connection.say({ type: MessageType.ClientRequest, request: { entry, noset: true }, entry });
  const said = await connection.hear(
    (message) => message.type === MessageType.ClientResponse || message.type === MessageType.Error,
  );
  connection.talk.drop();
  return said?.type === MessageType.ClientResponse ? textOf(said.value) : undefined;
}

/** All checks of when an agent may treat an entry as chosen. Each agent starts with an empty log. */
export const LEARNER_CHECKS: readonly AgentCheck[] = [
  {
    name: 'unchosen',
    level: 'must',
    clause: 'Commit notifications',
    rule: 'What is merely accepted reaches no client, application or other reader of the log (counterexample 7).',
    needs: 'accept',
    play: among(async ({ harness, one, entry, middle }) => {
      await follow(harness, one, middle);
      const app = await harness.connect('app');
      app.say({ type: MessageType.ClientConnectRequest }, { type: MessageType.ClientApp });
      await acceptedBy(harness, one, entry, middle, CHOSEN);
      if ((await query(harness, entry)) === CHOSEN.value)
        throw new Broken('it shows it to a client that queries its entry');
      const isIt = of(MessageType.LogResponse, ({ value }) => value === CHOSEN.value);
      if ((await app.hear(isIt, MUST_NOT_MS)) !== undefined)
        throw new Broken('it gives it to an application');
    }),
  },
  {
    name: 'notice',
    level: 'extension',
    clause: 'Commit notifications',
    rule: "A leader's `committed` tells that what it proposed below is chosen, as far as it was accepted in its round.",
    needs: 'unchosen',
    play: among(async ({ harness, one, middle }) => {
      await follow(harness, one, middle);
      await acceptedBy(harness, one, 0, middle, CHOSEN);
      one.reign(middle, 1);
      const end_ms = performance.now() + harness.patience_ms;
      while ((await query(harness, 0)) !== CHOSEN.value) {
        if (performance.now() > end_ms)
          throw new Broken('it doesn’t tell the value of the entry to who queries it');
        await pause(AGAIN_MS);
      }
    }),
  },
];
