/**
 * cluster.js STEP COMMAND...: runs three nodes with `--keep DIR` in TMPDIR of a guest. COMMAND is `paxosd`.
 *
 * `failover` creates the cluster, kills its primary under load, and checks the data. `load` does the same, and then
 * continues to upload until the power is cut. `recover` starts the cluster again. Each step prints the uploads that
 * were acknowledged, and `recover` also those that the program has.
 */
import { mkdirSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { initialise } from '../../../../src/index.js';
import { TestNode } from '../../../support/cluster.js';
import { FilesMachine, progress, underLoad, type Listing } from '../../../support/files-service.js';
import { LOCAL_HOST } from '../../../support/node-host.js';
import { eventually, runToEnd, type Program } from '../../../support/process.js';
import { byRole, startAll, type Machines } from '../../../support/program-machine.js';

const MIB = 2 ** 20;

/** Three nodes and their replica processes share one slow processor. Snapshots are frequent, so that a cut can hit one. */
const FLAGS = ['--leader-timeout-ms', '5000', '--snapshot-log-bytes', `${MIB}`];

/** The uploads before and after each event. */
const BATCH = 6;

/** Ends a load whose power is never cut. */
const MAX_BATCHES = 100;

/** Every poll takes processor time from the nodes. */
const WAIT = { timeout_ms: 180_000, poll_ms: 1_000 };

const [step, ...command] = process.argv.slice(2);

/** Runs COMMAND in place of the runtime and the script of the tests. */
class InstalledNode extends TestNode {
  override launch(...flags: readonly string[]): Program {
    return this.launchUnder(['sh', '-c', `shift 2 && exec ${command.join(' ')} "$@"`, 'sh'], ...flags);
  }
}

/** The ports are fixed, because they must survive a boot and nothing else runs in the guest. */
function machineOf(index: number): FilesMachine {
  const directory = join(tmpdir(), `machine-${index}`);
  mkdirSync(directory, { recursive: true });
  const node = new InstalledNode({
    host: LOCAL_HOST,
    port: 7001 + index,
    http_port: 8001 + index,
    directory: join(directory, 'node'),
    flags: FLAGS,
    env: {},
    cwd: directory,
  });
  return new FilesMachine({ node, directory, port: 9001 + index, proxy_port: 9101 + index });
}

const machines = [0, 1, 2].map(machineOf) as Machines<FilesMachine>;

const acknowledged = new Proxy<Listing['uploads']>(
  {},
  {
    set(uploads, name: string, digest: string) {
      console.log(`acknowledged ${name} ${digest}`);
      return Reflect.set(uploads, name, digest);
    },
  },
);

async function untilReady(): Promise<void> {
  for (const { node } of machines) {
    await eventually(
      `the readiness of ${node.name}`,
      async () => (await node.passes('/readyz')) || undefined,
      WAIT,
    );
  }
}

async function start(): Promise<void> {
  await startAll(machines);
  await untilReady();
}

async function create(): Promise<void> {
  const agents = machines.map(({ node: { address, port } }) => ({ address, port }));
  for (const [index, { node }] of machines.entries()) {
    await initialise(node.directory, { self: agents[index]!, agents, segment_bytes: MIB });
  }
  await start();
}

/** Returns the program's uploads, once all three directories have the same bytes. */
async function converge(): Promise<Listing['uploads']> {
  const { uploads } = await machines[0].list();
  expect(Object.values(uploads), 'rows without a file').to.not.include(null);
  let differences = '';
  for (const { path } of machines.slice(1)) {
    const isEqual = async (): Promise<true | undefined> => {
      const { code, stdout } = await runToEnd(['diff', '--recursive', '--brief', machines[0].path, path]);
      differences = stdout;
      return code === 0 || undefined;
    };
    await eventually('equal directories', isEqual, { ...WAIT, seen: () => differences });
  }
  return uploads;
}

async function failover(): Promise<void> {
  await create();
  await machines[0].upload(acknowledged, 2 * MIB);
  await underLoad(machines, acknowledged, async () => {
    await progress(acknowledged, BATCH);
    const [primary] = await byRole(machines);
    await primary.node.kill();
    await progress(acknowledged, BATCH);
  });
  await Promise.all(machines.filter(({ node }) => !node.running).map((machine) => machine.start()));
  await untilReady();
  expect(await converge()).to.include(acknowledged);
  console.log(`${Object.keys(acknowledged).length} uploads survived the failover`);
}

async function load(): Promise<void> {
  await failover();
  await underLoad(machines, acknowledged, async () => {
    for (let batch = 0; batch < MAX_BATCHES; batch++) await progress(acknowledged, BATCH);
  });
}

async function recover(): Promise<void> {
  await start();
  await machines[0].upload(acknowledged);
  for (const [name, digest] of Object.entries(await converge())) console.log(`stored ${name} ${digest}`);
}

try {
  await { failover, load, recover }[step as 'failover' | 'load' | 'recover']();
} catch (error) {
  for (const { node } of machines) console.log(node.output);
  throw error;
} finally {
  await Promise.all(machines.filter(({ node }) => node.running).map(({ node }) => node.kill()));
}
