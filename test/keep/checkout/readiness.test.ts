import { expect } from 'chai';
import { writeFileSync } from 'node:fs';
import { setImmediate as turn } from 'node:timers/promises';
import { FileWriter } from '../../../src/keep/checkout/file-writer.js';
import { usePair } from '../directory/support.js';

describe('keep, directory: a replica that reports that it is ready', () => {
  const newPair = usePair();

  it('examines none of its files at the promotion', async () => {
    const pair = newPair();
    const { primary, replica } = pair;
    await pair.promote();
    // A directory with at most 500 files is verified at each promotion.
    for (let i = 0; i < 600; i++) writeFileSync(primary.at(`file-${i}`), 'data');
    await pair.cut();
    await replica.service.follow(replica.settings);
    while (!(await replica.service.status({ pids: [], entry: 0 })).is_ready) await turn();
    const update = Reflect.get(FileWriter.prototype, 'update');
    let examined = 0;
    FileWriter.prototype.update = function (node) {
      examined++;
      return update.call(this, node);
    };
    await pair.promote(replica).finally(() => (FileWriter.prototype.update = update));
    expect(examined).to.equal(0);
  });
});
