import { expect } from 'chai';
import { readAddress, type Address } from '../../../src/core/types/address.js';
import type { Identity } from '../../../src/journal/identity.js';
import { resolveListenAddress } from '../../../src/cluster/endpoint/listening.js';

const at = (text: string): Address => readAddress(text)!;

/** Returns the listen address of a node whose name resolves to `addresses`. */
async function found(addresses: readonly string[], ...peers: readonly string[]): Promise<string> {
  const self = at('db-1:7');
  const identity: Identity = { self, agents: [self, ...peers.map(at)], journal: '' };
  return (await resolveListenAddress(identity, { lookup: () => Promise.resolve(addresses) })).address;
}

describe('the listen address of a node with a host name', () => {
  it("is an address that its peers can reach, regardless of the resolver's order", async () => {
    expect(await found(['fe80::5054:ff:fe12:3456', '10.0.0.1'])).to.equal('10.0.0.1');
    expect(await found(['127.0.1.1', '10.0.0.1', '10.1.0.1'])).to.equal('10.0.0.1');
    expect(await found(['::1', '127.0.0.1'])).to.equal('::1');
    expect(await found(['2001:db8::1', '10.0.0.1'], 'db-2:7')).to.equal('2001:db8::1');
    expect(await found(['2001:db8::1', '10.0.0.1'], '10.0.0.2:7', 'db-3:7')).to.equal('10.0.0.1');
  });

  it('causes a warning if the name also has a usable address of the other IP version', async () => {
    const warningsFor = async (...addresses: string[]): Promise<string> => {
      const self = at('db-1:7');
      const texts: string[] = [];
      await resolveListenAddress(
        { self, agents: [self], journal: '' },
        { lookup: () => Promise.resolve(addresses), log: (_level, _code, text) => void texts.push(text) },
      );
      return texts.join();
    };
    expect(await warningsFor('2001:db8::1', '10.0.0.1'))
      .to.include('10.0.0.1')
      .and.include('--listen [::]:7');
    expect(await warningsFor('fe80::1', '::1', '10.0.0.1', '10.1.0.1')).to.equal('');
  });

  it('is an error if the name has only link-local addresses', async () => {
    const refusal: unknown = await found(['fe80::1']).catch((reason: unknown) => reason);
    expect(refusal)
      .to.be.instanceOf(Error)
      .with.property('message')
      .that.includes('link-local addresses are not supported (found: fe80::1)')
      .and.includes('--listen 0.0.0.0:7');
  });
});
