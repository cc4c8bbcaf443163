import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { rmSync } from 'node:fs';
import { createServer as createHttpServer, type RequestListener, type Server as HttpServer } from 'node:http';
import { connect, createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { errorCode } from '../../../src/common/errors.js';
import type { Address } from '../../../src/core/types/address.js';
import { OutputGate } from '../../../src/keep/proxy/output-gate.js';
import { ProgramProxy, type ProxyOptions } from '../../../src/keep/proxy/proxy.js';
import type { Upstream } from '../../../src/keep/proxy/router.js';
import { wasReset } from '../../../src/keep/proxy/sockets.js';
import { freePorts } from '../../support/cluster-ports.js';

export const local = (port: number): Address => ({ address: '127.0.0.1', port: String(port) });

/** The ways by which a client reaches the program. */
export const ROUTES = ['on the primary', 'through a tunnel'] as const;
export type Route = (typeof ROUTES)[number];

/** The proxy of one node, without the rest of the node. */
export interface TestProxy {
  readonly proxy: ProgramProxy;
  readonly port: number;
  /** The port on which it accepts tunnels. */
  readonly node_port: number;
  readonly spill_dir: string;
  readonly codes: string[];
  readonly gate: OutputGate;
  /** The numbers of the outputs that wait in the gate, while `is_withholding` is set. */
  readonly withheld: number[];
  is_withholding: boolean;
  upstream: Upstream | undefined;
}

/** Owns the proxies, programs and clients of one test. */
export class Rig {
  #cleanups: (() => void)[] = [];

  /** Returns a rig that is emptied after each test of the enclosing suite. */
  static forEach(): Rig {
    const rig = new Rig();
    afterEach(() => rig.#cleanups.splice(0).forEach((cleanup) => cleanup()));
    return rig;
  }

  defer(cleanup: () => void): void {
    this.#cleanups.push(cleanup);
  }

  async listen(server: Server, port = 0): Promise<number> {
    server.on('connection', (socket) => {
      socket.on('error', () => undefined);
      this.defer(() => socket.destroy());
    });
    this.defer(() => server.close());
    await once(server.listen(port, '127.0.0.1'), 'listening');
    return (server.address() as AddressInfo).port;
  }

  tcpProgram(serve: (socket: Socket) => void): Promise<number> {
    return this.listen(createServer({ allowHalfOpen: true }, serve));
  }

  httpProgram(serve: RequestListener, setUp?: (server: HttpServer) => void): Promise<number> {
    const server = createHttpServer(serve);
    setUp?.(server);
    return this.listen(server);
  }

  async node(options: Partial<ProxyOptions> = {}): Promise<TestProxy> {
    const [port = 0] = await freePorts(1);
    const spill_dir = join(tmpdir(), `paxosd-spill-${randomUUID()}`);
    const gate = new OutputGate(() => undefined);
    const proxy: ProgramProxy = new ProgramProxy({
      listen: [local(port)],
      program_ports: [8000],
      modes: [undefined],
      retry: undefined,
      trusted: [],
      accepts_proxy: false,
      drain_ms: 60_000,
      wait_ms: 60_000,
      max_connections: 100,
      spill_dir,
      log: (_, code) => void node.codes.push(code),
      upstream: () => node.upstream,
      isProgram: () => true,
      listenerOf: () => process.pid,
      onInput: () => undefined,
      onOutput: (_, send) => {
        const no = gate.add(send);
        if (node.is_withholding) node.withheld.push(no);
        else setImmediate(() => gate.release(no));
      },
      peers: () => ({ has_key: true, dialTunnel: (to) => connect({ port: Number(to.port), noDelay: true }) }),
      ...options,
    });
    const node_port = await this.listen(
      createServer({ noDelay: true }, (socket) => proxy.acceptTunnel(socket)),
    );
    const node: TestProxy = {
      ...{ proxy, port, node_port, spill_dir, gate, codes: [], withheld: [] },
      ...{ is_withholding: false, upstream: undefined },
    };
    const timer = setInterval(() => proxy.poll(node.upstream !== undefined), 5);
    this.defer(() => {
      clearInterval(timer);
      proxy.close();
      rmSync(spill_dir, { recursive: true, force: true, maxRetries: 3 });
    });
    await proxy.open();
    return node;
  }

  /** Returns the primary of the program on `port`, and the node to which clients connect. */
  async cluster(
    route: Route,
    port: number,
    options: Partial<ProxyOptions> = {},
  ): Promise<{ primary: TestProxy; entry: TestProxy }> {
    const primary = await this.node(options);
    const entry = route === 'on the primary' ? primary : await this.node(options);
    promote(primary, port, 1, [entry]);
    return { primary, entry };
  }

  client({ port }: Pick<TestProxy, 'port'>, localAddress = '127.0.0.1'): Socket {
    const socket = connect({ port, host: '127.0.0.1', localAddress, allowHalfOpen: true });
    this.defer(() => socket.destroy());
    return socket.on('error', () => undefined);
  }
}

export function promote(primary: TestProxy, port: number, epoch: number, others: readonly TestProxy[]): void {
  for (const node of others) node.upstream = { type: 'tunnel', epoch, address: local(primary.node_port) };
  primary.upstream = { type: 'here', epoch, address: local(port) };
}

/** Resolves to the input of a connection, and to `end` or the error code with which it finished. */
export function readAll(socket: Socket): Promise<{ text: string; ending: string }> {
  return new Promise((resolve) => {
    let text = '';
    socket.on('data', (chunk: Buffer) => (text += chunk.toString('latin1')));
    socket.on('end', () => resolve({ text, ending: wasReset(socket) ? 'ECONNRESET' : 'end' }));
    socket.on('error', (error) => resolve({ text, ending: errorCode(error) }));
  });
}
