import { expect } from 'chai';
import { join } from 'node:path';
import { NO_EPOCH } from '../../../src/keep/common/log-entries.js';
import { ProgramData, type ProgramDataOptions } from '../../../src/keep/program-data.js';
import { usePair } from './support.js';

describe('keep, directory: a node without a complete checkout, while no primary serves', () => {
  const newPair = usePair();
  const epochs = { ...NO_EPOCH, has_files: true, has_tree: true };
  const SELF = 2;
  let primary: { node: number } | undefined;
  let data: ProgramData;

  beforeEach(() => {
    const { top } = newPair();
    data = new ProgramData({
      replica_dir: join(top, 'node', 'kept'),
      files: [],
      names: [],
      run: 'true',
      directory: { path: join(top, 'files'), patterns: [], has_adopt_flag: false },
      state: () => ({
        epochs,
        node: SELF,
        primary: primary?.node === SELF ? { stage: 'running' } : undefined,
      }),
      peers: () => ({ primary }),
      log: () => undefined,
    } as unknown as ProgramDataOptions);
  });
  afterEach(() => data.close());

  function serveAndStop(node: number): void {
    primary = { node };
    data.pollMembers();
    primary = undefined;
    data.pollMembers();
  }

  it('does not become ready if it was a replica', () => {
    serveAndStop(1);
    expect(data.checkout_wait?.code).to.equal('checkout-incomplete');
    expect(data.is_still_unready).to.equal(true);
  });

  it('stays ready if it was the primary', () => {
    serveAndStop(1);
    serveAndStop(SELF);
    expect(data.checkout_wait).to.equal(undefined);
    expect(data.is_still_unready).to.equal(false);
  });
});
