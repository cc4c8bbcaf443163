import { expect } from 'chai';
import { NO_OP, type Decree } from '../../../src/core/types/decree.js';
import { clientId, requestNumber } from '../../../src/core/types/ids.js';
import {
  applyToHashes,
  barrierEntry,
  hashCovering,
  hashOfBarrier,
  MAX_WINDOWS,
  WINDOW_ENTRIES,
  type HashWindow,
} from '../../../src/core/types/log-hashes.js';
import { rawValue, textOf } from '../../../src/core/types/value.js';
import { timestampEntry } from '../../../src/server/backup/timestamp.js';

const BARRIER = barrierEntry(1_799_742_600_000, '0123456789abcdef', 0);
const REQUEST: Decree = { id: clientId(65_537), no: requestNumber(1), noset: false, value: 'a' };

function windowsOf(log: readonly Decree[]): HashWindow[] {
  const windows: HashWindow[] = [];
  for (const [entry, decree] of log.entries()) applyToHashes(windows, entry, decree);
  return windows;
}

describe('log hashes', () => {
  it('have the values that backups store, for parsed and raw entries', () => {
    const log = [REQUEST, BARRIER, REQUEST];
    const expected = [{ first: 1, hashes: [4850010599883940, 3417042383620185] }];
    expect(windowsOf(log)).to.deep.equal(expected);
    expect(windowsOf(log.map((one) => ({ ...one, value: rawValue(textOf(one.value)) })))).to.deep.equal(
      expected,
    );
  });

  it('differ after any earlier difference in the window', () => {
    const requests = [REQUEST, { ...REQUEST, id: clientId(65_538) }, { ...REQUEST, no: requestNumber(2) }];
    const variants = [NO_OP, ...requests, ...Array.from({ length: 1000 }, (_, ms) => timestampEntry(ms))];
    const hashes = variants.map((decree) => hashCovering(windowsOf([BARRIER, decree, NO_OP]), 3));
    expect(new Set(hashes).size).to.equal(variants.length);
  });

  it('cover the entries before a barrier, and none after its window', () => {
    const windows = windowsOf([NO_OP, BARRIER, ...new Array<Decree>(2 * WINDOW_ENTRIES).fill(NO_OP)]);
    const hashes = [1, 2, WINDOW_ENTRIES + 1, WINDOW_ENTRIES + 2].map((end) => hashCovering(windows, end));
    expect(hashes).to.deep.equal([
      hashOfBarrier(BARRIER),
      hashOfBarrier(BARRIER),
      windows[0]!.hashes.at(-1),
      undefined,
    ]);
  });

  it("are limited in number, and do not start at a client's value", () => {
    expect(windowsOf(new Array<Decree>(100).fill(BARRIER))).to.have.length(MAX_WINDOWS);
    expect(windowsOf([{ ...REQUEST, value: BARRIER.value }])).to.deep.equal([]);
  });
});
