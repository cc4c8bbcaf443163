import { expect } from 'chai';

import {
  compareAddresses,
  formatAddress,
  indexOfAddress,
  indexOfName,
  nameOf,
  readAddress,
  sameAddress,
} from '../../../src/core/types/address.js';

import { agentIndex } from '../../../src/core/types/ids.js';

const at = (text: string) => {
  const [address = '', port = ''] = text.split(':');
  return { address, port };
};

describe('core, addresses (spec.md, "Rounds")', () => {
  it('sorts IPv4 addresses and ports numerically', () => {
    const sorted = [
      '10.0.0.9:80',
      '9.255.255.255:9',
      '10.0.0.10:7',
      '10.0.0.9:9',
      '200.0.0.1:1',
      '10.0.0.9:1000',
    ];
    expect(sorted.map(at).sort(compareAddresses).map(formatAddress)).to.deep.equal([
      '9.255.255.255:9',
      '10.0.0.9:9',
      '10.0.0.9:80',
      '10.0.0.9:1000',
      '10.0.0.10:7',
      '200.0.0.1:1',
    ]);
  });

  it('sorts host names and IPv6 addresses as text, after IPv4 addresses', () => {
    const sorted = ['db-2:1', '[::2]:1', 'db-10:1', '200.0.0.1:9'].map((text) => readAddress(text)!);
    expect(sorted.sort(compareAddresses).map(formatAddress)).to.deep.equal([
      '200.0.0.1:9',
      '[::2]:1',
      'db-10:1',
      'db-2:1',
    ]);
  });

  it('identifies an initial IPv4 member by its address and any other member by its id', () => {
    const agents = ['10.0.0.1:7', 'db-2:7'].map((text) => readAddress(text)!);
    const names = [0, 1, 2].map((agent) => nameOf(agents, agentIndex(agent)));
    expect(names.map(formatAddress)).to.deep.equal(['10.0.0.1:7', '0.0.0.2:1', '0.0.0.3:1']);
    expect(names.map((name) => indexOfName(agents, name))).to.deep.equal([0, 1, 2]);
    expect(
      ['db-2:7', '0.0.0.1:1', '0.0.0.0:1'].map((text) => indexOfName(agents, readAddress(text)!)),
    ).to.deep.equal([1, undefined, undefined]);
  });

  it('sorts a first octet above 127 after lower ones', () => {
    expect(compareAddresses(at('128.0.0.0:1'), at('127.255.255.255:1'))).to.be.above(0);
  });

  it('treats addresses as equal only if host and port match', () => {
    expect(sameAddress(at('1.2.3.4:5'), at('1.2.3.4:5'))).to.equal(true);
    expect(sameAddress(at('1.2.3.4:5'), at('1.2.3.4:6'))).to.equal(false);
    expect(compareAddresses(at('1.2.3.4:5'), at('1.2.3.4:5'))).to.equal(0);
  });

  it('returns the index of a known address and undefined for an unknown one', () => {
    const agents = [at('1.1.1.1:1'), at('1.1.1.1:2')];
    expect(indexOfAddress(agents, at('1.1.1.1:2'))).to.equal(1);
    expect(indexOfAddress(agents, at('1.1.1.2:1'))).to.equal(undefined);
  });
});
