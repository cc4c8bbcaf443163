import { expect } from 'chai';
import { DEFAULT_LISTENER_LIMITS } from '../../src/net/clients/client-listener.js';
import { shareDescriptors } from '../../src/options/descriptors.js';

const HTTP = { address: '127.0.0.1', port: '8001' };

describe('file descriptor budget', () => {
  it('uses the configured limits if enough descriptors are available', () => {
    const shares = shareDescriptors({}, Infinity);
    expect(shares.listener).to.deep.equal({ ...DEFAULT_LISTENER_LIMITS, max_strangers: 2048 });
    expect(shares.warning).to.equal(undefined);
    const { listener, warning } = shareDescriptors({ limits: { max_connections: 10 } }, 1024);
    expect([listener.max_connections, warning]).to.deep.equal([10, undefined]);
  });

  it('reserves descriptors for the node, and gives clients about half of the rest', () => {
    for (const descriptors of [160, 200, 256, 600, 1024, 4096, 65_536]) {
      const { listener, http_connections } = shareDescriptors({ http: HTTP }, descriptors);
      const { max_connections, max_strangers = Infinity } = listener;
      // An HTTP request may be forwarded over a second connection.
      const most = max_connections + max_strangers + 2 * http_connections;
      expect(most, `of ${descriptors}`).to.be.at.most(descriptors - 100);
      expect(max_connections).to.be.at.least(Math.min(2048, (descriptors - 112) / 2 - 4));
    }
  });

  it('warns about a low limit and suggests a value', () => {
    const { listener, warning } = shareDescriptors({ http: HTTP }, 256);
    expect(warning)
      .to.include(`only ${listener.max_connections} connections instead of 2048`)
      .and.include('ulimit -n 3072');
    expect(shareDescriptors({ http: HTTP }, 3072).warning).to.equal(undefined);
    expect(shareDescriptors({}, 20)).to.have.nested.property('listener.max_connections', 1);
  });

  it('reads the limit without the diagnostic report, which performs DNS lookups', () => {
    const getReport = process.report.getReport.bind(process.report);
    process.report.getReport = () => expect.fail('the report was requested');
    try {
      expect(shareDescriptors({}).listener.max_connections).to.be.within(1, 2048);
    } finally {
      process.report.getReport = getReport;
    }
  });
});
