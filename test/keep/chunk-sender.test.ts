import { setImmediate as turn } from 'node:timers/promises';
import { expect } from 'chai';
import { applyEntry, NO_EPOCH, parseResponse, formatPromotion } from '../../src/keep/common/log-entries.js';
import { MAX_CHUNKS_IN_FLIGHT } from '../../src/keep/common/log-entries.js';
import { ChunkSender } from '../../src/keep/primary/chunk-sender.js';
import { SeededRandom } from '../support/random.js';

const SESSION = 7;
const COUNT = 40;
const HELD = applyEntry(NO_EPOCH, formatPromotion({ epoch: 1, node: 1, session: SESSION }), SESSION).epochs;

/** A mock log that reorders and loses requests, and loses responses. */
class Log {
  #epochs = HELD;
  readonly taken: string[] = [];
  waiting = 0;
  most = 0;

  constructor(private readonly random: SeededRandom) {}

  async request(text: string): Promise<string | undefined> {
    this.most = Math.max(this.most, ++this.waiting);
    // Most values arrive in the order in which they were sent.
    if (this.random.next() < 0.1) for (let i = 0; i < 3; i++) await turn();
    const is_lost = this.random.next() < 0.05;
    const { epochs, answer, action } = is_lost
      ? { epochs: this.#epochs, answer: undefined, action: undefined }
      : applyEntry(this.#epochs, text, SESSION);
    this.#epochs = epochs;
    if (action !== undefined && action.type !== 'begin') this.taken.push(`${action.type} ${action.content}`);
    await turn();
    this.waiting--;
    return this.random.next() < 0.05 ? undefined : answer;
  }
}

/** Sends all chunks as a primary does. */
async function sendAll(request: (text: string) => Promise<string | undefined>): Promise<void> {
  const databases = { count: COUNT, part: (i: number) => ({ file: 0, content: `part${i}` }) };
  const sender = new ChunkSender({ source: databases, request });
  for (let part = 0; part < COUNT;) {
    const is_last = part === COUNT - 1;
    const response = await sender.send({
      type: 'send',
      request_id: 0,
      epoch: 1,
      no: part + 1,
      part,
      is_last,
    });
    if (response === undefined) continue;
    expect(parseResponse(response), `part ${part}`).to.deep.equal({ type: 'accepted', epoch: 1 });
    part++;
  }
}

describe('keep, the chunks of a large changeset', () => {
  it('are applied exactly once and in order, with several in flight', async () => {
    const expected = Array.from(
      { length: COUNT },
      (_, i) => `${i === COUNT - 1 ? 'apply' : 'keep'} part${i}`,
    );
    for (let seed = 1; seed <= 50; seed++) {
      const log = new Log(new SeededRandom(seed));
      await sendAll((text) => log.request(text));
      expect(log.taken, `seed ${seed}`).to.deep.equal(expected);
      expect(log.most).to.be.within(2, MAX_CHUNKS_IN_FLIGHT + 2);
    }
  });

  it('are resent at most one window after a loss', async () => {
    let epochs = HELD;
    let sent = 0;
    await sendAll(async (text) => {
      const folded = ++sent === MAX_CHUNKS_IN_FLIGHT ? undefined : applyEntry(epochs, text, SESSION);
      epochs = folded?.epochs ?? epochs;
      for (let i = 0; i < 2 * MAX_CHUNKS_IN_FLIGHT; i++) await turn();
      return folded?.answer;
    });
    expect(sent).to.be.within(COUNT + 1, COUNT + MAX_CHUNKS_IN_FLIGHT + 1);
  });
});
