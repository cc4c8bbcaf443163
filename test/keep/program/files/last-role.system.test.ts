import { expect } from 'chai';
import { LastRole } from '../../../../src/keep/program/files/last-role.js';

describe('keep, the role that a stopping node logs', () => {
  /** The text of member 1, which was promoted in epoch 4 and has seen no successor serve. */
  function textAfter(latest: { epoch: number; node: number }): string {
    const role = new LastRole();
    role.notePromoted(4);
    return role.describe('/data', 1, latest);
  }

  it('is the primary if no other member was appointed since', () => {
    expect(textAfter({ epoch: 4, node: 1 })).to.include('stopped as the primary');
    expect(textAfter({ epoch: 5, node: 1 })).to.include('stopped as the primary');
  });

  it('is not the primary once it knows of a successor', () => {
    const text = textAfter({ epoch: 5, node: 2 });
    expect(text).to.include('member 2').and.include('may be outdated');
    expect(text).not.to.include('stopped as the primary');
  });
});
