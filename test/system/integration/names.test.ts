import { expect } from 'chai';
import { mkdtemp, rm } from 'node:fs/promises';
import type { LookupFunction } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Client } from '../../../clients/typescript/client.js';
import { requestMembers } from '../../../src/cli/commands/members-request.js';
import { readCredentials } from '../../../src/keys/credentials.js';
import { createAgent, initialise, parseAddress, type Address, type Agent } from '../../../src/index.js';
import { freePorts } from '../../support/cluster-ports.js';
import { testKey } from '../../support/keyed.js';
import { eventually } from '../../support/process.js';

const NAMES = ['db-1', 'db-2', 'db-3'];

/** In-process agents that are addressed by host name, with a fake resolver. */
class Machines {
  readonly where = new Map<string, string>();
  readonly #agents = new Map<string, Agent>();

  private constructor(
    readonly directory: string,
    readonly port: number,
  ) {}

  static async make(): Promise<Machines> {
    const [port] = await freePorts(1);
    return new Machines(await mkdtemp(join(tmpdir(), 'paxosd-names-')), port!);
  }

  at(host: string): Address {
    return parseAddress(`${host}:${this.port}`, 'a member');
  }

  async initialise(agents: readonly Address[]): Promise<void> {
    for (const [i, self] of agents.entries()) {
      await initialise(join(this.directory, NAMES[i]!), { self, agents });
    }
  }

  async start(name: string, listen?: Address): Promise<Agent> {
    const agent = createAgent({
      data_dir: join(this.directory, name),
      ...testKey(),
      lookup: (host) => {
        const found = this.where.get(host);
        return found === undefined ? Promise.reject(new Error('ENOTFOUND')) : Promise.resolve([found]);
      },
      ...(listen && { listen }),
    });
    this.#agents.set(name, agent);
    await agent.start();
    return agent;
  }

  async stop(name: string): Promise<void> {
    await this.#agents.get(name)?.stop();
    this.#agents.delete(name);
  }

  async end(): Promise<void> {
    for (const name of NAMES) await this.stop(name);
    await rm(this.directory, { recursive: true, force: true });
  }

  client(host: string): Client {
    const lookup: LookupFunction = (name, options, callback) => {
      const address = this.where.get(name) ?? name;
      if (options.all) callback(null, [{ address, family: 4 }]);
      else callback(null, address, 4);
    };
    return new Client({ servers: `${host}:${this.port}`, lookup });
  }
}

/** Waits until every agent is ready and has recently received a message from each peer. */
async function complete(agents: readonly Agent[]): Promise<void> {
  const isComplete = (): boolean =>
    agents.every(
      ({ status: { ready, peers } }) =>
        ready && peers.every(({ last_heard_ms_ago }) => (last_heard_ms_ago ?? Infinity) < 500),
    );
  await eventually('a healthy cluster', () => isComplete() || undefined);
}

describe('integration: members with host names', () => {
  let machines: Machines;

  beforeEach(async () => {
    machines = await Machines.make();
  });

  afterEach(() => machines.end());

  it('redirect clients to the leader, and find a member whose name resolves to a new address', async () => {
    for (const [i, name] of NAMES.entries()) machines.where.set(name, `127.0.0.${i + 2}`);
    await machines.initialise(NAMES.map((name) => machines.at(name)));
    const agents = await Promise.all(NAMES.map((name) => machines.start(name)));
    await complete(agents);
    const follower = NAMES.find((_, i) => agents[i]!.status.role !== 'leader')!;
    const client = machines.client(follower);
    expect((await client.request('before')).value).to.equal('before');
    // This client uses an IP address and cannot resolve names.
    const apart = new Client({
      servers: `${machines.where.get(follower)}:${machines.port}`,
      lookup: () => undefined,
    });
    expect((await apart.request('by number')).value).to.equal('by number');
    apart.close();

    await machines.stop(follower);
    machines.where.set(follower, '127.0.0.99');
    const back = await machines.start(follower);
    expect(back.address.address).to.equal('127.0.0.99');
    await complete([...agents.filter((_, i) => NAMES[i] !== follower), back]);
    expect((await client.request('after')).value).to.equal('after');
    client.close();
  });

  it('can move to an unused address while enough voters are reachable, and remember it across restarts', async () => {
    const homes = [2, 3, 4].map((n) => machines.at(`127.0.0.${n}`));
    await machines.initialise(homes);
    const agents = await Promise.all(NAMES.map((name) => machines.start(name)));
    await complete(agents);
    const credentials = await readCredentials(undefined);
    const change = (action: string): Promise<unknown> =>
      requestMembers(homes[0], action, 10_000, credentials);
    expect(await change(`move 2 127.0.0.4:${machines.port}`)).to.deep.include({
      ok: false,
      error: `change-refused: 127.0.0.4:${machines.port} is the address of member 3`,
    });

    await machines.stop('db-2');
    const apart = /^change-refused: 2 other voters must be reachable before member 3 moves, and 1 are/;
    expect(await change(`move 3 127.0.0.97:${machines.port}`))
      .to.have.property('error')
      .that.matches(apart);
    expect(await change(`move 2 0.0.0.0:${machines.port}`)).to.include({ ok: false });
    const elsewhere = machines.at('127.0.0.98');
    expect(await change(`move 2 127.0.0.98:${machines.port}`)).to.include({ ok: true });
    // The member was down when its move was logged.
    const second = await machines.start('db-2', elsewhere);
    await complete([agents[0]!, second, agents[2]!]);
    // The listen address needs to be given only once.
    await machines.stop('db-2');
    const again = await machines.start('db-2');
    expect(again.address).to.deep.equal(elsewhere);
    await complete([agents[0]!, again, agents[2]!]);
  });
});
