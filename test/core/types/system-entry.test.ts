import { expect } from 'chai';
import { configurationOf } from '../../../src/core/types/configuration.js';
import { NO_OP, NO_REQUEST } from '../../../src/core/types/decree.js';
import { clientId, requestNumber } from '../../../src/core/types/ids.js';
import {
  decreeOfSystemEntry,
  systemEntryOf,
  type SystemEntry,
} from '../../../src/core/types/system-entry.js';

const TIME_MS = 1797935467120;

/** Parses `value` as the system entry of a decree without a session or request number. */
function parse(value: string): SystemEntry | undefined {
  return systemEntryOf({ ...NO_REQUEST, value });
}

describe('core, system entries', () => {
  it('encodes entries in the specified format and decodes them unchanged', () => {
    const entries: SystemEntry[] = [
      { time_ms: TIME_MS },
      { time_ms: TIME_MS, of: '2.3af4868b88fae430' },
      { time_ms: TIME_MS, of: '2.3af4868b88fae430', outcome: 'done', answer: 'ch_1' },
      { time_ms: TIME_MS, of: '2.3af4868b88fae430', begins: 0 },
    ];
    for (const own of entries) {
      expect(systemEntryOf(decreeOfSystemEntry(own))).to.deep.equal(own);
      expect(configurationOf(decreeOfSystemEntry(own))).to.equal(undefined);
    }
    expect(entries.map((own) => decreeOfSystemEntry(own).value).slice(0, 3)).to.deep.equal([
      '{"time_ms":1797935467120}',
      '{"time_ms":1797935467120,"of":"2.3af4868b88fae430"}',
      '{"time_ms":1797935467120,"of":"2.3af4868b88fae430","outcome":"done","answer":"ch_1"}',
    ]);
  });

  it('does not parse a client request or a no-op as a system entry', () => {
    const own = decreeOfSystemEntry({ time_ms: TIME_MS });
    expect(systemEntryOf({ ...own, id: clientId(65_537), no: requestNumber(1) })).to.equal(undefined);
    expect(systemEntryOf({ ...own, id: clientId(65_537) })).to.equal(undefined);
    expect(systemEntryOf({ ...own, no: requestNumber(1) })).to.equal(undefined);
    expect(systemEntryOf({ ...own, noset: true })).to.equal(undefined);
    expect(systemEntryOf(NO_OP)).to.equal(undefined);
  });

  it('rejects malformed entries and ignores unknown fields', () => {
    for (const text of [
      '',
      'null',
      '[]',
      '17',
      '{',
      '{}',
      '{"time_ms":"1"}',
      '{"time_ms":-1}',
      '{"time_ms":1.5}',
    ]) {
      expect(parse(text), text).to.equal(undefined);
    }
    for (const rest of ['"of":3', '"outcome":"perhaps"', '"answer":null', '"begins":-1', '"outcome":null']) {
      expect(parse(`{"time_ms":1,${rest}}`), rest).to.equal(undefined);
    }
    expect(parse('{"time_ms":1,"colour":"blue"}')).to.deep.equal({ time_ms: 1 });
  });
});
