import { expect } from 'chai';
import { differences } from '../../../src/cluster/members/member-lists.js';

describe('the differences between member lists', () => {
  it('point out a final dot, if the names are otherwise equal', () => {
    const ours = 'a.example:7001,b.example:7001';
    expect(differences('a.example.:7001,b.example.:7001', ours, 'b')).to.match(/only in a final dot$/);
    expect(differences('a.example.:7001,c.example:7001', ours, 'c')).to.not.contain('final dot');
  });
});
