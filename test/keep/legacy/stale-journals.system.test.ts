import { expect } from 'chai';
import { writeFileSync } from 'node:fs';
import { loggedPattern } from '../../../src/keep/legacy/logged-patterns.js';
import { usePair } from '../directory/support.js';

describe('keep, journals that a primary of 0.4.0 ignores', () => {
  const newPair = usePair();

  for (const suffix of ['-wal', '-journal']) {
    it(`are set aside even if the name of the ${suffix} file has the maximum length`, async () => {
      const pair = newPair();
      const [first, second] = pair.machines;
      const database = '.db'.padStart(255 - suffix.length, 'a');
      first.ignore = [loggedPattern('*.db-*')];
      second.ignore = ['*.db-*'];
      for (const name of [database, database + suffix]) writeFileSync(first.at(name), name);
      await pair.promote();
      await pair.cut();
      await pair.promote(second);
      writeFileSync(second.at(database), 'checkpointed');
      expect(await pair.replicated()).to.have.keys('', `/${database}`);
    });
  }
});
