import { expect } from 'chai';
import { useSystemFaults } from '../../support/system-faults.js';
import { DatabaseNames, hasReplicated } from '../../../src/keep/databases/node/database-names.js';
import { useTempDirectory } from '../../support/temp-directory.js';

describe('keep, database names', () => {
  const useFaults = useSystemFaults();
  const directory = useTempDirectory();
  const names = (...paths: string[]): DatabaseNames => new DatabaseNames(directory(), paths);

  it('must keep their order and spelling once they are confirmed', () => {
    expect(names('b.db', 'a.db').fault).to.equal(undefined);
    expect(hasReplicated(directory())).to.equal(false);
    names('a.db', 'b.db').confirm();
    expect(names('a.db', 'b.db').fault).to.equal(undefined);
    expect(hasReplicated(directory())).to.equal(true);
    for (const wrong of [names('b.db', 'a.db'), names('new/b.db', 'new/a.db'), names('a.db', 'c.db')]) {
      expect(wrong.fault).to.match(/has replicated a\.db, b\.db, in that order\..*--keep-renamed/);
    }
  });

  it('are not accepted in another order because their record is unreadable', () => {
    names('a.db', 'b.db').confirm();
    useFaults().arm({ kind: 'EIO', is_lasting: true, skipped: 0 });
    expect(() => names('b.db', 'a.db').fault).to.throw('order.json');
    expect(() => hasReplicated(directory())).to.throw('EIO');
  });

  it('may move to another directory', () => {
    names('v1/a.db', 'v1/b.db').confirm();
    expect(names('v2/a.db', '/volume/b.db').fault).to.equal(undefined);
  });

  it('conflict with the same names in another order, until they are confirmed', () => {
    const own = names('/m1/users/data.db', '/m1/orders/data.db');
    const swapped = names('/m2/orders/data.db', '/m2/users/data.db').digests;
    const others = [
      names('/m2/users/data.db', '/m2/orders/data.db').digests,
      names('x', 'y').digests,
      undefined,
    ];
    expect([swapped, ...others].map((digests) => own.conflictsWith(digests))).to.deep.equal([
      true,
      false,
      false,
      false,
    ]);
    own.confirm();
    expect(own.conflictsWith(swapped)).to.equal(false);
  });
});
