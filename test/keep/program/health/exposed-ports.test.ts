import { once } from 'node:events';
import { connect, createServer, type AddressInfo } from 'node:net';
import { expect } from 'chai';
import { CLIENT_MEMORY_MS, ExposedPorts } from '../../../../src/keep/program/health/exposed-ports.js';
import { itUnless } from '../../../support/skipping.js';

const STATES = { established: '01', half_open: '03', closed: '06', listening: '0A' } as const;
const OWN_INODE = '7';

/** Formats an IPv4 endpoint as `/proc/net/tcp` does. */
function column(endpoint: string): string {
  const [host = '', port] = endpoint.split(':');
  const bytes = Buffer.from(host.split('.').map(Number)).swap32();
  return `${bytes.toString('hex')}:${Number(port).toString(16).padStart(4, '0')}`.toUpperCase();
}

function row(local: string, remote: string, state: keyof typeof STATES, inode = '0'): string[] {
  return ['0:', column(local), column(remote), STATES[state], '', '', '', '', '', inode];
}

const listener = (local: string, inode = OWN_INODE): string[] => row(local, '0.0.0.0:0', 'listening', inode);

describe("the program's ports beyond loopback", () => {
  let connections: string[][];
  let codes: string[];

  function watch(...listeners: string[][]): ExposedPorts {
    connections = [];
    codes = [];
    return new ExposedPorts(
      [8000],
      () => [1],
      (_, code) => codes.push(code),
      {
        listeners: () => listeners,
        connections: () => connections,
        openFilesOf: () => [`socket:[${OWN_INODE}]`],
      },
    );
  }

  it('exclude loopback, and the ports of other processes such as the proxy', async () => {
    const ports = watch(
      listener('127.0.0.1:8000'),
      listener('0.0.0.0:9000', '9'),
      listener('10.0.0.1:8000', '8'),
    );
    connections = [row('10.0.0.1:8000', '10.0.0.9:40000', 'established')];
    await ports.poll(0);
    expect(ports.report).to.equal(undefined);
  });

  it('include a port that is not proxied, whose clients are not reported', async () => {
    const ports = watch(listener('127.0.0.1:8000'), listener('0.0.0.0:2222'));
    connections = [row('10.0.0.1:2222', '10.0.0.9:40000', 'established')];
    await ports.poll(0);
    expect(ports.report).to.eql({ addresses: ['0.0.0.0:2222'], clients: [] });
  });

  it('have no clients in a container that does not publish them', async () => {
    const ports = watch(listener('0.0.0.0:8000'));
    connections = [
      row('127.0.0.1:8000', '127.0.0.1:40000', 'established'),
      row('172.17.0.2:8000', '172.17.0.2:40001', 'established'),
      row('172.17.0.2:8090', '10.0.0.9:40002', 'established'),
      row('172.17.0.2:8000', '10.0.0.9:40003', 'half_open'),
    ];
    await ports.poll(0);
    expect(ports.report).to.eql({ addresses: ['0.0.0.0:8000'], clients: [] });
    expect(codes).to.eql([]);
  });

  it('have a remote client for some time after its connection, unless that preceded the run', async () => {
    const ports = watch(listener('0.0.0.0:8000'));
    const clientsAt = async (now_ms: number): Promise<unknown> => {
      await ports.poll(now_ms);
      return ports.report?.clients;
    };
    connections = [row('10.0.0.1:8000', '10.0.0.8:40000', 'closed')];
    expect(await clientsAt(0)).to.eql([]);
    connections.push(row('10.0.0.1:8000', '10.0.0.9:40000', 'closed'));
    expect(await clientsAt(10_000)).to.eql(['10.0.0.9']);
    connections = [];
    expect(await clientsAt(20_000)).to.eql(['10.0.0.9']);
    expect(await clientsAt(20_000 + CLIENT_MEMORY_MS)).to.eql([]);
    expect(codes).to.eql(['keep-bypassed']);
  });

  itUnless(process.platform === 'linux' ? undefined : 'needs Linux')(
    "are found in the kernel's tables",
    async () => {
      const server = createServer((socket) => socket.end());
      await once(server.listen(0, '0.0.0.0'), 'listening');
      const { port } = server.address() as AddressInfo;
      await once(connect(port, '127.0.0.1').resume(), 'close');
      const logged: string[] = [];
      const ports = new ExposedPorts(
        [port],
        () => [process.pid],
        (_, code) => logged.push(code),
      );
      await ports.poll(0);
      server.close();
      expect(ports.report).to.eql({ addresses: [`0.0.0.0:${port}`], clients: [] });
      expect(logged).to.eql([]);
    },
  );
});
