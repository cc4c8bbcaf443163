import { expect } from 'chai';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { formatProxyHeader, parseProxyHeader } from '../../../src/keep/proxy/proxy-protocol.js';
import { freePorts } from '../../support/cluster-ports.js';
import { eventually, Program } from '../../support/process.js';
import { itUnless, lacksPrograms } from '../../support/skipping.js';
import { requestAt } from './balancer.js';
import { readAll, Rig, ROUTES } from './rig.js';

const V4 = { address: '192.0.2.7', port: 56_324, local_address: '198.51.100.1', local_port: 443 };
const V6 = { address: '2001:db8::7', port: 1, local_address: '2001:db8::1', local_port: 65_535 };
const SIGNATURE = '0d0a0d0a000d0a515549540a';

describe('the PROXY protocol', () => {
  const rig = Rig.forEach();
  const echo = (): Promise<number> => rig.tcpProgram((socket) => socket.pipe(socket));
  const trusted = [{ address: '127.0.0.8', prefix: 30 }];

  it('formats both versions as the specification lays them out', () => {
    expect(String(formatProxyHeader(1, V4))).to.equal('PROXY TCP4 192.0.2.7 198.51.100.1 56324 443\r\n');
    expect(String(formatProxyHeader(1, V6))).to.equal('PROXY TCP6 2001:db8::7 2001:db8::1 1 65535\r\n');
    expect(formatProxyHeader(2, V4).toString('hex')).to.equal(`${SIGNATURE}2111000cc0000207c6336401dc0401bb`);
  });

  it('parses a header only when it is complete', () => {
    for (const version of [1, 2] as const) {
      for (const client of [V4, V6, { ...V6, address: V4.address }]) {
        const header = formatProxyHeader(version, client);
        for (let length = 0; length < header.length; length++) {
          expect(parseProxyHeader(header.subarray(0, length))).to.equal('incomplete');
        }
        const parsed = parseProxyHeader(Buffer.concat([header, Buffer.from('data')]));
        expect(parsed).to.deep.equal({ length: header.length, client });
      }
    }
  });

  it('accepts headers without a client, skips extensions and rejects malformed headers', () => {
    const v2 = (hex: string): unknown => parseProxyHeader(Buffer.from(SIGNATURE + hex, 'hex'));
    expect(parseProxyHeader(Buffer.from('PROXY UNKNOWN\r\n'))).to.deep.equal({
      length: 15,
      client: undefined,
    });
    expect(v2('20000000')).to.deep.equal({ length: 16, client: undefined });
    expect(v2('2111000fc0000207c6336401dc0401bb040000')).to.deep.equal({ length: 31, client: V4 });
    for (const hex of ['11110000', '21110004c0000207', '2111ffff']) expect(v2(hex), hex).to.equal('invalid');
    const lines = ['GET /', 'PROXY TCP4 ::1 ::1 1 2\r\n', 'PROXY TCP4 1.1.1.1 1.1.1.1 1 65536\r\n'];
    for (const text of [...lines, `PROXY ${'x'.repeat(200)}`]) {
      expect(parseProxyHeader(Buffer.from(text)), text).to.equal('invalid');
    }
  });

  for (const route of ROUTES) {
    it(`sends the client's address to the program ${route}`, async () => {
      const { entry } = await rig.cluster(route, await echo(), { modes: ['proxy-v1'] });
      const client = rig.client(entry, '127.0.0.5').end('data');
      const [{ text }, port] = await Promise.all([
        readAll(client),
        new Promise((resolve) => client.once('connect', () => resolve(client.localPort))),
      ]);
      expect(text).to.equal(`PROXY TCP4 127.0.0.5 127.0.0.1 ${String(port)} ${entry.port}\r\ndata`);
    });

    it(`accepts a header from a trusted load balancer only ${route}`, async () => {
      const { entry } = await rig.cluster(route, await echo(), {
        modes: ['proxy-v2'],
        trusted,
        accepts_proxy: true,
      });
      const sent = Buffer.concat([formatProxyHeader(1, V6), Buffer.from('data')]);
      const received = async (from: string): Promise<Buffer> =>
        Buffer.from((await readAll(rig.client(entry, from).end(sent))).text, 'latin1');
      expect(await received('127.0.0.9')).to.deep.equal(
        Buffer.concat([formatProxyHeader(2, V6), Buffer.from('data')]),
      );
      expect(parseProxyHeader(await received('127.0.0.5'))).to.have.nested.property(
        'client.address',
        '127.0.0.5',
      );
      const plain = await readAll(rig.client(entry, '127.0.0.9').end('data'));
      expect([plain, entry.codes]).to.deep.equal([{ text: '', ending: 'ECONNRESET' }, ['keep-proxy-header']]);
    });
  }

  itUnless(lacksPrograms('haproxy'))(
    'exchanges headers of both versions with HAProxy (needs haproxy)',
    async () => {
      const directory = mkdtempSync(join(tmpdir(), 'paxosd-haproxy-'));
      rig.defer(() => rmSync(directory, { recursive: true }));
      const [program = 0, ...balancers] = await freePorts(3);
      const lines = ['defaults', 'timeout connect 30s', 'timeout client 30s', 'timeout server 30s'];
      lines.push('frontend program', 'mode http', `bind 127.0.0.1:${program} accept-proxy`);
      lines.push('http-request return status 200 content-type text/plain lf-string %[src]');
      for (const [i, mode] of (['proxy-v1', 'proxy-v2'] as const).entries()) {
        const options = { modes: [mode], trusted, accepts_proxy: true };
        const { entry } = await rig.cluster('through a tunnel', program, options);
        lines.push(`listen ${mode}`, `bind 127.0.0.1:${balancers[i]}`);
        lines.push(`server node 127.0.0.1:${entry.port} source 127.0.0.9 send-proxy${i === 0 ? '-v2' : ''}`);
      }
      writeFileSync(join(directory, 'haproxy.cfg'), `${lines.join('\n')}\n`);
      const haproxy = new Program('haproxy', ['haproxy', '-db', '-f', join(directory, 'haproxy.cfg')]);
      rig.defer(() => haproxy.signal('SIGKILL'));
      for (const port of balancers) {
        const result = await eventually('HAProxy to listen', () =>
          requestAt(port, { localAddress: '127.0.0.5' }).catch(() => undefined),
        );
        expect(result).to.deep.equal({ status: 200, body: '127.0.0.5' });
      }
    },
  );
});
