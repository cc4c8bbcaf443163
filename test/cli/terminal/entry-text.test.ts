import { expect } from 'chai';
import { entryJson, entryText } from '../../../src/cli/terminal/entry-text.js';
import { NO_OP, type Decree } from '../../../src/core/types/decree.js';
import { clientId, requestNumber } from '../../../src/core/types/ids.js';
import { decreeOfSystemEntry } from '../../../src/core/types/system-entry.js';

const OF = '15.8d8602f90317bf5e';

describe('the text of one entry', () => {
  const jsonOf = (decree: Decree): unknown =>
    JSON.parse(entryJson({ entry: 20, decree, time_ms: undefined }));

  it("escapes the control characters of a request's value", () => {
    const value = 'a\n\u001b[2J\u009b';
    const decree = { id: clientId(4), no: requestNumber(2), noset: false, value };
    expect(entryText({ entry: 2612, decree, time_ms: 1000 })).to.equal(
      'Entry:  2,612\nTime:   1970-01-01T00:00:01.000Z\nKind:   request 2 of session 4\n' +
        'Value:  a\\u000a\\u001b[2J\\u009b\n',
    );
    expect(jsonOf(decree)).to.deep.equal({
      entry: 20,
      time_ms: null,
      kind: 'request',
      session: 4,
      number: 2,
      value,
    });
  });

  it('names the kind of every other entry', () => {
    expect(jsonOf(NO_OP)).to.include({ kind: 'no-op', value: null });
    for (const [fields, expected] of [
      [{}, { kind: 'time', value: null }],
      [{ of: OF }, { kind: 'alarm', requested_by: 15 }],
      [
        { of: OF, begins: 0 },
        { kind: 'call-start', requested_by: 15 },
      ],
      [
        { of: OF, outcome: 'done', answer: 'paid' },
        { kind: 'call-result', outcome: 'done', value: 'paid' },
      ],
    ] as const) {
      expect(jsonOf(decreeOfSystemEntry({ time_ms: 1, ...fields }))).to.include(expected);
    }
  });
});
