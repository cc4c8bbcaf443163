import { expect } from 'chai';
import { nodeArguments } from '../../../src/cli/arguments/node-flags.js';
import { checkKeepFlags } from '../../../src/cli/arguments/keep-flags.js';
import { checkProxyFlags, proxySettings, type ProxyFlags } from '../../../src/cli/arguments/proxy-flags.js';
import { stopWait_ms } from '../../../src/cli/cluster/supervised.js';
import { parseClusterFlags } from '../flags.js';

const FRONTS = [{ port: 3000 }, { port: 2222 }];

function parse(line: string): ProxyFlags {
  const flags = { ...parseClusterFlags(line.split(' ').filter(Boolean)), front: FRONTS };
  checkProxyFlags(flags);
  return flags;
}

describe('the flags of the proxy', () => {
  it('extend the time after which paxosd cluster kills a stopping node', () => {
    const front = [{ listen: { address: '127.0.0.1', port: '3000' }, port: 8000 }];
    expect(stopWait_ms({ front, frontDrainMs: 60_000, frontWaitMs: 1000 })).to.be.above(121_000);
    expect(stopWait_ms({}), 'without a proxy').to.equal(0);
  });

  it('default to TCP mode without trusted hosts', () => {
    expect(proxySettings(parse(''))).to.deep.equal({
      modes: [undefined, undefined],
      retry: undefined,
      trusted: [],
      accepts_proxy: false,
      drain_ms: 10_000,
      wait_ms: 30_000,
    });
  });

  it('give a port its own mode, and survive being passed to another node', () => {
    const flags = parse(
      '--front-mode 2222=proxy-v2 --front-mode http --front-retry reads --front-trust 10.0.0.5 --front-trust fd00::/8 --front-accept-proxy --front-drain-ms 5 --front-wait-ms 6',
    );
    expect(proxySettings(flags)).to.deep.equal({
      modes: ['http', 'proxy-v2'],
      retry: 'reads',
      trusted: [
        { address: '10.0.0.5', prefix: 32 },
        { address: 'fd00::', prefix: 8 },
      ],
      accepts_proxy: true,
      drain_ms: 5,
      wait_ms: 6,
    });
    expect(parse(nodeArguments({ ...flags, front: undefined }, 0).join(' '))).to.deep.equal(flags);
  });

  it('are rejected with the cause and the remedy', () => {
    const refusals = {
      '--front-mode https': /is not a mode. Use one of tcp, http/,
      '--front-mode 80=http': /80 is not a port of the program.*3000, 2222/,
      '--front-mode http --front-mode tcp': /two modes are given for all ports/,
      '--front-retry never': /is not valid. Use reads or idempotent/,
      '--front-trust lb.example': /is not an IP address or network/,
      '--front-trust 10.0.0.0/33': /is not an IP address or network/,
      '--front-trust 10.0.0.1': /has no effect without --front-mode http/,
      '--front-accept-proxy': /requires --front-trust/,
      '--front-drain-ms 0': /is not an integer from 1 to/,
      '--front-wait-ms 30s': /is not an integer from 1 to/,
    };
    for (const [line, message] of Object.entries(refusals)) expect(() => parse(line), line).to.throw(message);
    expect(() => checkKeepFlags({ frontWaitMs: 1 })).to.throw('--front-wait-ms: requires --run');
  });
});
