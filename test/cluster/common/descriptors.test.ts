import { expect } from 'chai';
import { DEFAULT_LISTENER_LIMITS } from '../../../src/net/clients/client-listener.js';
import { shareDescriptors } from '../../../src/cluster/common/descriptors.js';

const HTTP = { address: '127.0.0.1', port: '8001' };

describe('server, descriptors', () => {
  it('are enough for all places where the system has them', () => {
    const shares = shareDescriptors({}, Infinity);
    expect(shares.listener).to.deep.equal({ ...DEFAULT_LISTENER_LIMITS, max_strangers: 2048 });
    expect(shares.warning).to.equal(undefined);
    const { listener, warning } = shareDescriptors({ limits: { max_connections: 10 } }, 1024);
    expect([listener.max_connections, warning]).to.deep.equal([10, undefined]);
  });

  it('leave the node its own, whoever connects, and clients most of the others', () => {
    for (const descriptors of [160, 200, 256, 600, 1024, 4096, 65_536]) {
      const { listener, http_connections } = shareDescriptors({ http: HTTP }, descriptors);
      const { max_connections, max_strangers = Infinity } = listener;
      // A request over HTTP may be passed on over another connection.
      const most = max_connections + max_strangers + 2 * http_connections;
      expect(most, `of ${descriptors}`).to.be.at.most(descriptors - 100);
      expect(max_connections).to.be.at.least(Math.min(2048, (descriptors - 112) / 2 - 4));
    }
  });

  it('are said to be too few, with what to set', () => {
    const { listener, warning } = shareDescriptors({ http: HTTP }, 256);
    expect(warning)
      .to.include(`only ${listener.max_connections} connections instead of 2048`)
      .and.include('ulimit -n 3072');
    expect(shareDescriptors({ http: HTTP }, 3072).warning).to.equal(undefined);
    expect(shareDescriptors({}, 20)).to.have.nested.property('listener.max_connections', 1);
  });

  it('are counted by the system, not by the report that asks name servers', () => {
    const getReport = process.report.getReport.bind(process.report);
    process.report.getReport = () => expect.fail('the report was asked');
    try {
      expect(shareDescriptors({}).listener.max_connections).to.be.within(1, 2048);
    } finally {
      process.report.getReport = getReport;
    }
  });
});
