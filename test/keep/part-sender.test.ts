import { setImmediate as turn } from 'node:timers/promises';
import { expect } from 'chai';
import { fold, NO_EPOCH, readAnswer, writeHold } from '../../src/keep/epochs.js';
import { PARTS_ON_THE_WAY } from '../../src/keep/outgoing.js';
import { PartSender } from '../../src/keep/part-sender.js';
import { SeededRandom } from '../support/random.js';

const SESSION = 7;
const COUNT = 40;

/** A log that takes values at any time, and doesn't always say so. */
class Log {
  #epochs = fold(NO_EPOCH, writeHold({ epoch: 1, node: 1, session: SESSION }), SESSION).epochs;
  readonly taken: string[] = [];
  waiting = 0;
  most = 0;

  constructor(private readonly random: SeededRandom) {}

  async request(text: string): Promise<string | undefined> {
    this.most = Math.max(this.most, ++this.waiting);
    // Most values arrive in the order in which they were sent.
    if (this.random.next() < 0.1) for (let i = 0; i < 3; i++) await turn();
    const isLost = this.random.next() < 0.05;
    const { epochs, answer, deed } = isLost
      ? { epochs: this.#epochs, answer: undefined, deed: undefined }
      : fold(this.#epochs, text, SESSION);
    this.#epochs = epochs;
    if (deed !== undefined && deed.type !== 'begin') this.taken.push(`${deed.type} ${deed.content}`);
    await turn();
    this.waiting--;
    return this.random.next() < 0.05 ? undefined : answer;
  }
}

describe('keep, parts of a large change', () => {
  it('count once and in their order, though many are on their way at a time', async () => {
    const expected = Array.from(
      { length: COUNT },
      (_, i) => `${i === COUNT - 1 ? 'apply' : 'keep'} part${i}`,
    );
    for (let seed = 1; seed <= 10; seed++) {
      const log = new Log(new SeededRandom(seed));
      const databases = { count: COUNT, part: (i: number) => ({ file: 0, content: `part${i}` }) };
      const sender = new PartSender({
        databases,
        request: (text) => log.request(text),
      });
      for (let part = 0; part < COUNT;) {
        const send = {
          type: 'send',
          ask: 0,
          epoch: 1,
          no: part + 1,
          part,
          is_last: part === COUNT - 1,
        } as const;
        const answer = await sender.send(send);
        if (answer === undefined) continue;
        expect(readAnswer(answer), `seed ${seed}, part ${part}`).to.deep.equal({ type: 'counts', epoch: 1 });
        part++;
      }
      expect(log.taken, `seed ${seed}`).to.deep.equal(expected);
      expect(log.most).to.be.within(2, PARTS_ON_THE_WAY + 2);
    }
  });
});
