import { expect } from 'chai';
import { entry } from '../../../src/core/types/ids.js';
import { BEGUN_BEFORE } from '../../../src/core/types/pending-action.js';
import { PendingActions } from '../../../src/app/stream/pending-actions.js';

describe('calls of entries before the first time entry', () => {
  it('are stored as possibly made, unless their start is logged', () => {
    const actions = new PendingActions();
    for (const at of [1, 2, 4]) actions.answered(entry(at), { call: [{ name: 'mail', value: 'text' }] });
    actions.onFirstTime(entry(3));
    const keys = [...actions.calls.keys()];
    actions.applySystemEntry({ time_ms: 1, of: keys[1]!, begins: 7 }, 1);
    expect(keys.map((key) => actions.precedesTime(key))).to.eql([true, true, false]);
    const loaded = new PendingActions(actions.stored);
    expect(keys.map((key) => loaded.calls.get(key)?.begun)).to.eql([BEGUN_BEFORE, 7, undefined]);
  });
});
