import { expect } from 'chai';
import { configurationOf } from '../../src/core/types/configuration.js';
import { NO_OP, NO_REQUEST } from '../../src/core/types/decree.js';
import { clientId, requestNumber } from '../../src/core/types/ids.js';
import { decreeOfSystemEntry, systemEntryOf, type SystemEntry } from '../../src/core/types/system-entry.js';

const TIME_MS = 1797935467120;

/** What a decree without a session and a number says that holds this text. */
function said(value: string): SystemEntry | undefined {
  return systemEntryOf({ ...NO_REQUEST, value });
}

describe('core, own entries', () => {
  it('are written as the specification has them, and read back', () => {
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

  it("aren't what a client has said, nor a no-op, nor anything else about the cluster", () => {
    const own = decreeOfSystemEntry({ time_ms: TIME_MS });
    expect(systemEntryOf({ ...own, id: clientId(65_537), no: requestNumber(1) })).to.equal(undefined);
    expect(systemEntryOf({ ...own, id: clientId(65_537) })).to.equal(undefined);
    expect(systemEntryOf({ ...own, no: requestNumber(1) })).to.equal(undefined);
    expect(systemEntryOf({ ...own, noset: true })).to.equal(undefined);
    expect(systemEntryOf(NO_OP)).to.equal(undefined);
  });

  it('say nothing in any other form', () => {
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
    ])
      expect(said(text), text).to.equal(undefined);
    for (const rest of ['"of":3', '"outcome":"perhaps"', '"answer":null', '"begins":-1', '"outcome":null'])
      expect(said(`{"time_ms":1,${rest}}`), rest).to.equal(undefined);
    expect(said('{"time_ms":1,"colour":"blue"}')).to.deep.equal({ time_ms: 1 });
  });
});
