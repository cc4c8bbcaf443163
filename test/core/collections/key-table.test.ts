import { expect } from 'chai';
import { countKeys } from '../../../src/core/collections/key-table.js';
import {
  applyDecree,
  applyFormat,
  hasRequests,
  lookUpRequest,
  newSessionTable,
  restoreTable,
  saveTable,
  shareTable,
  type SessionTable,
} from '../../../src/core/collections/sessions.js';
import { KEYS_FORMAT, OWNERS_FORMAT } from '../../../src/core/types/configuration.js';
import type { Decree } from '../../../src/core/types/decree.js';
import { entry } from '../../../src/core/types/ids.js';
import { KEYS_PER_GENERATION, RETAINED_KEYS } from '../../../src/core/types/limits.js';
import { CLIENT_IDS_PER_ROUND } from '../../../src/core/types/message.js';
import { valueDigest } from '../../../src/core/types/value-digest.js';
import { rawValue } from '../../../src/core/types/value.js';
import { linesOf, SnapshotReader } from '../../../src/snapshots/text.js';
import { decree } from '../../support/make.js';

const keyed = (n: number): Decree => decree(`value ${n}`, (n + 1) * CLIENT_IDS_PER_ROUND, 7);

function kindOf(table: SessionTable, n: number): string {
  const { id, no } = keyed(n);
  return lookUpRequest(table, id, no).kind;
}

/** Executes the keys from `first` to below `end`, each at the entry of its number. */
function execute(table: SessionTable, first: number, end: number): SessionTable {
  for (let n = first; n < end; n++) applyDecree(table, keyed(n), entry(n));
  return table;
}

function tableWith(keys: number, format = KEYS_FORMAT): SessionTable {
  const table = newSessionTable();
  applyFormat(table, format);
  return execute(table, 0, keys);
}

function throughText(table: SessionTable): SessionTable {
  const configuration = { cluster: 'c', format: KEYS_FORMAT };
  const snapshot = { entry: entry(1), configuration, ...saveTable(table), answers: [] };
  const reader = new SnapshotReader();
  for (const line of linesOf({ snapshot, app_bytes: 0, parts: [] })) {
    expect(reader.take(line)).to.equal(undefined);
  }
  return restoreTable(reader.contents!.snapshot);
}

describe('core, the key table (spec.md, "Keyed requests")', () => {
  it('executes a key once, and retains its first entry and value', () => {
    const table = tableWith(3);
    const known = { kind: 'executed', entry: 1, value_digest: valueDigest('value 1') };
    expect(applyDecree(table, { ...keyed(1), value: 'other' }, entry(8))).to.eql(known);
    expect(applyDecree(table, keyed(1), entry(9))).to.eql(known);
    expect([hasRequests(tableWith(0)), hasRequests(table)]).to.eql([false, true]);
  });

  it('takes such an id for a session in an earlier format, as earlier releases do', () => {
    const table = tableWith(3, OWNERS_FORMAT);
    expect([table.sessions.size, table.keys]).to.eql([3, undefined]);
    expect(saveTable(table)).not.to.have.property('keys');
  });

  it('drops the oldest generation at the same entry before and after a snapshot, and never a session', () => {
    const most = RETAINED_KEYS + KEYS_PER_GENERATION - 1;
    const table = tableWith(most);
    applyDecree(table, decree('of a session', 1, 1), entry(most));
    for (const one of [throughText(table), table]) {
      expect([countKeys(one.keys!), kindOf(one, 0)]).to.eql([most, 'executed']);
      execute(one, most, most + 1);
      expect(countKeys(one.keys!)).to.equal(RETAINED_KEYS);
      const kinds = [0, KEYS_PER_GENERATION - 1, KEYS_PER_GENERATION, most].map((n) => kindOf(one, n));
      expect(kinds).to.eql(['new', 'new', 'executed', 'executed']);
      expect([one.sessions.size, one.floor]).to.eql([1, 0]);
    }
  }).timeout(20_000);

  it('shares its full generations with copies, which later keys do not change', () => {
    const count = KEYS_PER_GENERATION + 5;
    const table = tableWith(count);
    const shared = shareTable(table);
    const saved = saveTable(table);
    execute(table, count, 3 * KEYS_PER_GENERATION);
    expect(shared.keys!.full[0]).to.equal(table.keys!.full[0]);
    expect([countKeys(shared.keys!), [...saved.keys!].length]).to.eql([count, count]);
  });

  it('has the digests that snapshots store, for either representation of a value', () => {
    expect(['', 'paid', 'ü€𝄞\n'].map(valueDigest)).to.eql([
      1_865_451_339_445_107, 1_087_168_391_543_177, 3_904_330_962_285_033,
    ]);
    expect(valueDigest(rawValue('ü€𝄞\n'))).to.equal(valueDigest('ü€𝄞\n'));
  });
});
