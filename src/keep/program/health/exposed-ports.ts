/**
 * Finds the TCP ports on which the program accepts connections from other machines, and the clients
 * that use those of them that are also proxied. Responses to those clients do not wait for replication.
 *
 * `ProgramHealth` refuses such a program, unless the user declares that the ports are blocked. The clients
 * are only displayed, and one can be missed: the kernel's table of connections is sampled,
 * and only its beginning is read. A short connection is usually found, because it stays in that table for a
 * minute if the program closes it first.
 */
import { createReadStream } from 'node:fs';
import { createInterface } from 'node:readline';
import type { Exposure } from '../../../cluster/program/program-status.js';
import { describeError } from '../../../common/errors.js';
import { pathExists } from '../../../common/file-io.js';
import type { Log } from '../../../common/logging.js';
import { formatAddress } from '../../../core/types/address.js';
import { isLoopback, isWildcard } from '../../../net/common/hosts.js';
import { openFilesOf } from '../../../process/processes.js';
import { endpointIn, listeningSockets, SOCKET } from './port-owner.js';

const POLL_MS = 5_000;

/** A client is reported for this long after it was last seen, so that an alert can fire. */
export const CLIENT_MEMORY_MS = 10 * 60_000;
const MAX_CLIENTS = 5;

/** About 14,000 connections. It bounds the cost of a poll on a busy machine. */
const MAX_TABLE_BYTES = 2 * 1024 * 1024;

/** Values of the state column. A port scan leaves a socket in SYN_RECV, and has sent no request. */
const ESTABLISHED = '01';
const WITHOUT_CLIENT: ReadonlySet<string | undefined> = new Set(['0A', '03']);

type Row = readonly string[];

/** The kernel's view of the sockets. Tests replace it. */
export interface SocketTables {
  readonly listeners: () => readonly Row[];
  readonly connections: () => AsyncIterable<Row> | Iterable<Row>;
  readonly openFilesOf: (pid: number) => readonly string[] | undefined;
}

export class ExposedPorts {
  readonly #ports: readonly number[];
  readonly #pids: () => readonly number[];
  readonly #log: Log;
  readonly #tables: SocketTables;
  /** The sockets beyond loopback, and those of them that the program has. */
  #candidates = '';
  #exposed: readonly Row[] = [];
  /** When each remote host was last seen. */
  readonly #clients = new Map<string, number>();
  /** The closed connections at the first poll. They may be those of a service that the node has replaced. */
  #leftovers: ReadonlySet<string> | undefined;
  #next_poll_ms = 0;

  constructor(ports: readonly number[], pids: () => readonly number[], log: Log, tables = KERNEL) {
    this.#ports = ports;
    this.#pids = pids;
    this.#log = log;
    this.#tables = tables;
  }

  get report(): Exposure | undefined {
    if (this.#exposed.length === 0) return undefined;
    const addresses = this.#exposed.map((row) => formatAddress(addressIn(row[SOCKET.local])));
    return { addresses: [...new Set(addresses)], clients: [...this.#clients.keys()] };
  }

  /** Returns why the program must not run. After a failure, the addresses stay as they were until the next call. */
  findRefusal(): string | undefined {
    try {
      this.#findListeners();
    } catch (error) {
      this.#log('debug', 'keep-failed', `cannot search for exposed ports: ${describeError(error)}`);
    }
    const addresses = this.report?.addresses.join(', ');
    return (
      addresses &&
      `it listens on ${addresses}, where clients bypass replication. ` +
        'Bind it to 127.0.0.1 and use --front, or add --program-port-blocked if no other machine can write there'
    );
  }

  /** Never rejects. It does nothing if the last poll is recent or still running. */
  async poll(now_ms: number): Promise<void> {
    if (now_ms < this.#next_poll_ms) return;
    this.#next_poll_ms = Infinity;
    try {
      this.#findListeners();
      if (this.#exposed.length > 0) this.#noteClients(await this.#findClients(), now_ms);
    } catch (error) {
      this.#log('debug', 'keep-failed', `cannot search for direct clients: ${describeError(error)}`);
    }
    this.#next_poll_ms = now_ms + POLL_MS;
  }

  /** The proxy or a load balancer may have the same port on another address, so the owner matters. */
  #findListeners(): void {
    const rows = this.#tables.listeners().filter((row) => !isLoopback(addressIn(row[SOCKET.local])));
    const candidates = rows.map((row) => row[SOCKET.inode]).join();
    if (candidates === this.#candidates) return;
    const files = this.#pids().map(this.#tables.openFilesOf);
    // A process that is not dumpable hides its descriptors, but a wildcard leaves the port to no other.
    const has_hidden = files.includes(undefined);
    this.#exposed = rows.filter(
      (row) =>
        files.some((open) => open?.includes(`socket:[${row[SOCKET.inode]}]`) === true) ||
        (has_hidden && this.#isProxied(row) && isWildcard(addressIn(row[SOCKET.local]))),
    );
    this.#candidates = candidates;
  }

  #isProxied(listener: Row): boolean {
    return this.#ports.includes(endpointIn(listener[SOCKET.local]).port);
  }

  async #findClients(): Promise<Set<string>> {
    const clients = new Set<string>();
    const leftovers = new Set<string>();
    const proxied = this.#exposed.filter((listener) => this.#isProxied(listener));
    for await (const row of this.#tables.connections()) {
      if (!proxied.some((listener) => isAcceptedBy(listener, row))) continue;
      const remote = addressIn(row[SOCKET.remote]);
      // The proxy and health checks are on this machine.
      if (isLoopback(remote) || remote.address === addressIn(row[SOCKET.local]).address) continue;
      const id = formatAddress(remote);
      const is_leftover = row[SOCKET.state] !== ESTABLISHED && (this.#leftovers?.has(id) ?? true);
      if (is_leftover) leftovers.add(id);
      else clients.add(remote.address);
    }
    this.#leftovers = leftovers;
    return clients;
  }

  #noteClients(clients: ReadonlySet<string>, now_ms: number): void {
    const [first] = clients;
    if (first !== undefined && this.#clients.size === 0) {
      const text =
        `${first} has connected to the program directly, and bypasses replication. ` +
        'Bind the program to 127.0.0.1, and send the clients to the proxy';
      this.#log('warn', 'keep-bypassed', text);
    }
    for (const [host, seen_ms] of this.#clients) {
      if (now_ms - seen_ms > CLIENT_MEMORY_MS) this.#clients.delete(host);
    }
    for (const host of clients) {
      if (this.#clients.has(host) || this.#clients.size < MAX_CLIENTS) this.#clients.set(host, now_ms);
    }
  }
}

function addressIn(column: string | undefined): { readonly address: string; readonly port: string } {
  const { host, port } = endpointIn(column);
  return { address: host, port: String(port) };
}

/** Compares the columns as text, because most rows are of other ports. In a wildcard, every digit is 0. */
function isAcceptedBy(listener: Row, connection: Row): boolean {
  const bound = listener[SOCKET.local] ?? '';
  const local = connection[SOCKET.local] ?? '';
  if (WITHOUT_CLIENT.has(connection[SOCKET.state]) || local.length !== bound.length) return false;
  return local.endsWith(bound.replace(/^0+:/, ':'));
}

/** The reads are asynchronous, because the kernel searches all its connections for them. */
async function* connections(): AsyncGenerator<Row> {
  // A kernel without IPv6 has only one of the tables.
  for (const path of ['/proc/self/net/tcp', '/proc/self/net/tcp6'].filter((one) => pathExists(one))) {
    for await (const line of createInterface(createReadStream(path, { end: MAX_TABLE_BYTES }))) {
      const row = line.trim().split(/\s+/);
      // The limit can cut the last line.
      if (row.length > SOCKET.inode) yield row;
    }
  }
}

const KERNEL: SocketTables = { listeners: listeningSockets, connections, openFilesOf };
