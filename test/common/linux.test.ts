import { expect } from 'chai';
import { libc } from '../../src/common/linux.js';

describe('the bindings of the C library', () => {
  for (const [name, call] of Object.entries(libc)) {
    it(`have a valid declaration of ${name}`, () => {
      // The declaration is parsed at the first call, before the arguments are checked.
      expect(call).to.throw(TypeError, /^Expected \d+ arguments?, got 0/);
    });
  }
});
