/** The service of each mode, with its clients. Each client replaces its own data, so the state has a constant size. */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { Client } from '../../../../clients/typescript/index.js';
import type { Cluster, TestNode } from '../../../support/cluster.js';
import { ProgramMachine } from '../../../support/program-machine.js';
import { PROJECT } from '../../../support/project.js';
import { must } from '../../../support/violation.js';
import { HttpClient } from '../../faults/support/program-cluster.js';
import { streams } from '../keep/streams.js';

export interface Service {
  readonly machines: readonly { node: TestNode; flags: string[]; directories: string[] }[];
  /** Creates a client. Those with odd numbers reconnect for every write. */
  writer(number: number): Writer;
}

export interface Writer {
  /** Makes the next write, or repeats one that has failed. Throws a Violation if an earlier one is lost. */
  write(): Promise<void>;
  close?(): void;
}

const RECORDS = { clients: 1, retained: 20, max_bytes: 5_000, pause_ms: 0 };
const VALUE_BYTES = 2_000;

const KV_APP = join(PROJECT, 'dist/clients/typescript/kvapp.js');

export function application(cluster: Cluster, command = KV_APP): Service {
  const flags = ['--app', command, '--app-on', 'all'];
  return {
    machines: cluster.nodes.map((node) => ({ node, flags, directories: [node.directory] })),
    writer: (number) => new KeyWriter(cluster.servers, number),
  };
}

class KeyWriter implements Writer {
  #client: Client;
  #count = 0;

  constructor(
    private readonly servers: string,
    private readonly number: number,
  ) {
    this.#client = new Client({ servers });
  }

  async write(): Promise<void> {
    const key = `key${this.number}`;
    const value = String(this.#count).padEnd(VALUE_BYTES);
    await this.#client.request(JSON.stringify({ op: 'put', key, value }));
    if (this.number % 2 === 1) {
      // Each new client opens a session, so the session table fills and evicts.
      this.#client.close();
      this.#client = new Client({ servers: this.servers });
    }
    const response = await this.#client.read(JSON.stringify({ op: 'get', key }));
    must(response.value.includes(`"${value}"`), `${key} has lost write ${this.#count}`);
    this.#count++;
  }

  close(): void {
    this.#client.close();
  }
}

class DirectoryMachine extends ProgramMachine {
  override install(): void {
    mkdirSync(this.path);
  }

  get command(): string[] {
    return streams.command(this.path, this.port);
  }
}

/** `--keep DIR` in HTTP mode, with two databases and uploads. */
export async function directory(cluster: Cluster): Promise<Service> {
  const kinds = streams.kinds.map(({ kind }) => kind);
  return program(await DirectoryMachine.on(cluster), kinds, ['--front-mode', 'http']);
}

/** `--keep DIR` in TCP mode, with one database. */
export async function database(cluster: Cluster): Promise<Service> {
  return program(await DirectoryMachine.on(cluster), ['wal'], []);
}

function program(
  machines: readonly ProgramMachine[],
  kinds: readonly string[],
  flags: readonly string[],
): Service {
  return {
    machines: machines.map((machine) => ({
      node: machine.node,
      flags: [...machine.flags(), ...flags],
      directories: [machine.node.directory, machine.directory],
    })),
    writer(number) {
      // Each proxy gets a client that stays connected, and one that reconnects.
      const { url } = machines[Math.floor(number / 2) % machines.length]!;
      const client = new HttpClient([url], number);
      const kind = kinds[number % kinds.length]!;
      const stream = { ...RECORDS, kind, name: `${kind}${number}`, acknowledged: 0 };
      return {
        async write() {
          const losses = await streams.append(client, stream);
          stream.acknowledged++;
          must(losses.length === 0, losses.join('; '));
        },
      };
    },
  };
}
