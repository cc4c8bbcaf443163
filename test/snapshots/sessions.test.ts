import { expect } from 'chai';

import {
  applyRequest,
  newSessionTable,
  restoreTable,
  saveTable,
  type SessionTable,
} from '../../src/core/collections/sessions.js';
import { clientId, entry, requestNumber } from '../../src/core/types/ids.js';
import { MAX_NUMBERS_PER_SESSION, MAX_SESSIONS } from '../../src/core/types/limits.js';
import { withMutant } from '../../tools/mutants/switches.js';
import { linesOf, SnapshotReader } from '../../src/snapshots/text.js';
import { itWithMutants, loadMutantTests } from '../support/mutants.js';

/** Returns a full table whose most recently used session is the oldest one and has evicted some numbers. */
function fullTable(): SessionTable {
  const table = newSessionTable();
  let at = 0;
  const fold = (id: number, no: number): void =>
    void applyRequest(table, clientId(id), requestNumber(no), entry(at++));
  for (let id = 1; id <= MAX_SESSIONS + 1; id++) fold(id + 1, 1);
  for (let no = 2; no <= MAX_NUMBERS_PER_SESSION + 9; no++) fold(3, no);
  return table;
}

/** Returns the table after a round trip through a snapshot. */
function throughText(table: SessionTable): SessionTable {
  const snapshot = {
    entry: entry(9999),
    configuration: { cluster: 'c', format: 2 },
    ...saveTable(table),
    answers: [],
  };
  const reader = new SnapshotReader();
  for (const line of linesOf({ snapshot, app_bytes: 0, parts: [] })) {
    expect(reader.take(line)).to.equal(undefined);
  }
  return restoreTable(reader.contents!.snapshot);
}

/** Returns the verdicts for requests that reveal differences between tables: old numbers and session evictions. */
function verdicts(table: SessionTable): string[] {
  const requests: [number, number][] = [1, 2, 5, 9, 10, MAX_NUMBERS_PER_SESSION].map((no) => [3, no]);
  requests.push(
    [2, 1],
    [1, 1],
    [MAX_SESSIONS + 50, 1],
    [3, 999],
    [4, 7],
    [5, 7],
    [MAX_SESSIONS + 51, 1],
    [4, 8],
  );
  return requests.map(
    ([id, no], i) =>
      `${id}/${no}: ${applyRequest(table, clientId(id), requestNumber(no), entry(20_000 + i)).kind}`,
  );
}

function expectSame(): void {
  const table = fullTable();
  const restored = throughText(table);
  expect(verdicts(restored)).to.deep.equal(verdicts(table));
}

describe('snapshots, sessions (spec.md, "Exactly-once execution")', () => {
  it('gives the same verdicts after a round trip through a snapshot', expectSame);

  for (const mutant of ['floors_not_saved', 'sessions_saved_by_id'] as const) {
    itWithMutants(`detects the mutant ${mutant}`, () => {
      expect(() => withMutant(mutant, expectSame)).to.throw('to deeply equal');
    });
  }
});

await loadMutantTests(import.meta.url);
