import { expect } from 'chai';
import { withoutQuotedValues } from '../../src/common/quoted-values.js';
import { entry } from '../../src/core/types/ids.js';
import { describeInvalidResponse } from '../../src/core/types/invalid-response.js';

describe('a status without quoted values', () => {
  it('names the entry of an invalid response, but not its contents', () => {
    for (const at of [entry(7), undefined]) {
      const text = describeInvalidResponse({ entry: at, reason: 'value must be a string, got ["a (card)"]' });
      const json = withoutQuotedValues(JSON.stringify({ problems: [{ text: `The application ${text}.` }] }));
      expect(json).to.include(`sent an invalid response to ${at === undefined ? 'a read' : 'entry 7'}."`);
    }
  });
});
