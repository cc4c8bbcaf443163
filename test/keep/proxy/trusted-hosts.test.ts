import { expect } from 'chai';
import { isPrivateAddress } from '../../../src/keep/proxy/trusted-hosts.js';

describe('keep, the addresses at which a reverse proxy is likely', () => {
  it("include loopback and a container's gateway, but no public address", () => {
    const likely = ['127.0.0.9', '::1', '172.17.0.1', '::ffff:192.168.1.2', 'fd00::1'];
    const others = ['203.0.113.7', '172.32.0.1', '2001:db8::1'];
    expect([...likely, ...others].filter(isPrivateAddress)).to.deep.equal(likely);
  });
});
