import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import type { Client } from '../../../../clients/typescript/index.js';
import type { Cluster, ClusterOptions, TestNode } from '../../../support/cluster.js';
import { eventually, PROJECT, runToEnd } from '../../../support/process.js';
import { succeed } from '../../../support/restoring.js';
import { acceptDifferences } from '../../../support/versions.js';
import type { Files, PublishedApp } from './applications.js';

export const BANK_CLUSTER: ClusterOptions = {
  nodes: 3,
  starting: [],
  default_times: true,
  app: 'python3 -B app.py',
  flags: ['--app-on', 'all'],
  env: { PYTHONPATH: join(PROJECT, 'clients/python') },
};

const READ_BALANCE = `
import pathlib, sqlite3, sys
print(*sqlite3.connect(pathlib.Path(sys.argv[1]).as_uri() + "?mode=rw", uri=True).execute("select amount from balances").fetchone())`;

const POLL = { poll_ms: 100 };

/** Nodes that each run a bank in their own working directory, with the actions of an operator and of a client. */
export class BankSite {
  /** The current members. */
  members: TestNode[];
  /** The balance in the last response. */
  balance = 0;
  /** The amounts by which a deposit may raise the balance. Once the fee has applied, it always must. */
  increments = [10];
  /** The working directories that nodes have taken over from others. */
  readonly #inherited = new Map<TestNode, string>();

  constructor(
    readonly cluster: Cluster,
    readonly app: PublishedApp,
  ) {
    this.members = [...cluster.nodes];
  }

  directoryOf(node: TestNode): string {
    return this.#inherited.get(node) ?? `${node.directory}-app`;
  }

  /** Returns a new node on the machine of a stopped one, whose database stays in place. */
  async successorOf(old: TestNode): Promise<TestNode> {
    const node = await this.cluster.another();
    this.#inherited.set(node, this.directoryOf(old));
    return node;
  }

  install(node: TestNode, files: Files): void {
    mkdirSync(this.directoryOf(node), { recursive: true });
    for (const [name, text] of Object.entries(files)) writeFileSync(join(this.directoryOf(node), name), text);
  }

  async start(node: TestNode, files: Files = {}): Promise<void> {
    this.install(node, files);
    await node.launchUnder(['env', '-C', this.directoryOf(node)]).logged('started');
  }

  async stop(node: TestNode): Promise<void> {
    await node.process.end('SIGTERM');
  }

  async restart(node: TestNode, files: Files = {}): Promise<void> {
    await this.stop(node);
    await this.start(node, files);
    await this.untilReady(node);
  }

  async untilReady(node: TestNode): Promise<void> {
    await eventually(
      `/readyz at ${node.name}`,
      async () => {
        await acceptDifferences([node]);
        return (await node.passes('/readyz')) || undefined;
      },
      POLL,
    );
  }

  /** Starts the members and creates the account. */
  async open(): Promise<void> {
    await Promise.all(this.members.map((node) => this.start(node, this.app.files)));
    const client = this.newClient();
    for (const request of this.app.setup) await client.request(request);
    client.close();
  }

  /** Starts a node that `paxosd add` or `paxosd replace` has announced, and waits until it votes. */
  async join(node: TestNode, files: Files): Promise<void> {
    const [member] = this.members as [TestNode];
    await succeed(node, 'init', '--listen', node.name, '--join', member.name, '--data-dir', node.directory);
    await this.start(node, files);
    await succeed(member, 'members', '--wait', member.name);
    this.members.push(node);
  }

  newClient(): Client {
    return this.cluster.client({ servers: this.members.map(({ name }) => name).join(',') });
  }

  /** Makes deposits, and checks each response against the previous one. */
  async deposit(count = 5, isOver = (): boolean => true): Promise<void> {
    const client = this.newClient();
    for (let made = 0; made < count || !isOver(); made++) {
      const balance = this.app.balanceIn((await client.request(this.app.deposit)).value);
      const increment = balance - this.balance;
      expect(increment, `the deposit after ${this.balance}`).to.be.oneOf(this.increments);
      this.increments = this.increments.slice(this.increments.indexOf(increment));
      this.balance = balance;
    }
    client.close();
  }

  /** Runs a procedure while a client makes deposits without a pause. */
  async underLoad(procedure: () => Promise<void>): Promise<void> {
    let is_over = false;
    await Promise.all([this.deposit(1, () => is_over), procedure().finally(() => (is_over = true))]);
  }

  databaseOf(node: TestNode): string {
    const of_adapter = join(node.directory, 'app-files/app.db');
    return existsSync(of_adapter) ? of_adapter : join(this.directoryOf(node), this.app.database);
  }

  /** The balance in a node's database; NaN if it cannot be read. */
  async storedBalance(node: TestNode): Promise<number> {
    const path = this.databaseOf(node);
    const { stdout } = await runToEnd(['python3', '-c', READ_BALANCE, path]);
    return Number.parseInt(stdout, 10);
  }

  /** Waits until every member's database has the balance that the client has last received. */
  async expectEqualDatabases(): Promise<void> {
    let stored: number[] = [];
    const areEqual = async (): Promise<true | undefined> => {
      stored = await Promise.all(this.members.map((node) => this.storedBalance(node)));
      return stored.every((balance) => balance === this.balance) || undefined;
    };
    await eventually(`the balance ${this.balance} in every database`, areEqual, {
      ...POLL,
      seen: () => stored,
    });
  }
}
