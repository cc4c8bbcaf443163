import { expect } from 'chai';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { noteOrder, orderFault } from '../../src/keep/program/database-names.js';

describe('keep, the order of several databases', () => {
  let folder = '';
  beforeEach(() => (folder = mkdtempSync(join(tmpdir(), 'paxosd-order-'))));
  afterEach(() => rmSync(folder, { recursive: true }));

  it('is that in which the program ran here before', () => {
    expect(orderFault(folder, ['b.db', 'a.db'])).to.equal(undefined);
    noteOrder(folder, ['a.db', 'b.db']);
    expect(orderFault(folder, ['a.db', 'b.db'])).to.equal(undefined);
    expect(orderFault(folder, ['b.db', 'a.db'])).to.match(/^--keep has to name .* before: a\.db, b\.db\./);
  });

  it('isn’t known of databases that have other names', () => {
    noteOrder(folder, ['a.db', 'b.db']);
    expect(orderFault(folder, ['new/b.db', 'new/a.db'])).to.equal(undefined);
  });
});
