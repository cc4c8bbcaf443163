/**
 * Measures one system on all emulated networks, and prints its `SystemResults`: `node process.js JOB`. The
 * process must run in namespaces of its own, whose end removes the hosts and the nodes.
 */
import { join } from 'node:path';
import { EmulatedLinks } from '../../test/system/faults/support/emulated-links.js';
import { Network } from '../../test/system/faults/support/namespaces.js';
import { BenchCluster } from '../cluster.js';
import type { Context } from '../context.js';
import { KeptCluster } from '../kept/cluster.js';
import { ProgramClient } from '../kept/program-client.js';
import { startPeer, type System } from '../peer/peer.js';
import { builtEtcd } from '../peer/peers.js';
import { TurnGenerator, type Load } from '../peer/turns.js';
import { quantile } from '../stats.js';
import { BenchError, pause } from '../wait.js';
import { CELLS, FAILOVER_NETWORK, KEPT_NETWORKS, NETWORKS } from './cells.js';
import type { Cell, CellResult, Job, SystemResults } from './cells.js';

const NODES = 3;

const ONE_WRITE: Load = { clients: 1, in_flight: 1, value_bytes: 64, reads: false };
const WARM_UP: Load = { ...ONE_WRITE, clients: 20 };

/** The load generator has no credentials. The traffic between the nodes is encrypted nevertheless. */
const OPEN_TO_CLIENTS = ['--plain', 'all', '--anonymous', 'operate'];

/** The time in which a node that was cut off follows the new leader. */
const REJOIN_MS = 2_000;

interface Target extends Pick<System, 'protocol' | 'addresses' | 'stop'> {
  /** Changes with each election. Only paxosd reports it. */
  term(): Promise<number | undefined>;
  /** Resolves once the followers have the log. */
  settled(): Promise<unknown>;
}

const job = JSON.parse(process.argv[2] ?? '') as Job;
const { directory } = job;
const network = await Network.create(NODES);
const links = await EmulatedLinks.start(network, directory);
const places = network.hosts.map((host) => ({ ...host, directory }));

const freshCluster: Context['freshCluster'] = (_nodes, options) =>
  BenchCluster.start({ ...options, nodes: NODES, places, directory });

async function startTarget(): Promise<Target> {
  if ('etcd' in job.system) {
    const system = await startPeer(builtEtcd(job.system.etcd, ''), join(directory, 'etcd'), network.hosts);
    return { ...system, term: () => Promise.resolve(undefined), settled: () => Promise.resolve() };
  }
  const { script, has_key } = job.system;
  const runs = (): string[] => ['--app', 'kvapp', '--app-on', 'all', ...(has_key ? OPEN_TO_CLIENTS : [])];
  const cluster = await freshCluster(NODES, { script, has_key, runs });
  return {
    protocol: 'paxosd',
    addresses: cluster.nodes.map(({ name }) => name),
    stop: () => cluster.remove('SIGKILL'),
    term: async () => (await cluster.roles()).status.promised_round,
    settled: () => cluster.settled(),
  };
}

/** Runs `use` with a new generator, whose clients look for the current leader. */
async function withGenerator<T>(use: (generator: TurnGenerator) => Promise<T>): Promise<T> {
  const generator = TurnGenerator.run(job.generator);
  try {
    return await use(generator);
  } finally {
    generator.stop();
  }
}

/** Connects the clients of a load on the fast network, and returns the index of the leader. */
async function connect(generator: TurnGenerator, target: Target, load: Load, ms = 0): Promise<number> {
  await links.set(NETWORKS.zones, 0);
  await target.settled();
  const { leader, error } = await generator.attempt(target, load, ms);
  if (error !== undefined) throw new BenchError(`a request failed on the fast network: ${error}`);
  return target.addresses.indexOf(leader);
}

async function measureCell(generator: TurnGenerator, target: Target, cell: Cell): Promise<CellResult> {
  const { load } = cell;
  const leader = await connect(generator, target, load);
  const term = await target.term();
  await links.set(NETWORKS[cell.network], leader);
  // The congestion windows adapt to the new network.
  const adapting = await generator.attempt(target, load, job.turn_ms / 5);
  const before_bytes = await links.sentBytes();
  const turn =
    adapting.error === undefined
      ? await generator.attempt(target, load, job.turn_ms * cell.length)
      : adapting;
  const sent_bytes = (await links.sentBytes()) - before_bytes;
  await links.set(NETWORKS.zones, leader);
  return {
    per_s: turn.responses / turn.seconds,
    p50_ms: turn.p50_us / 1_000,
    p99_ms: turn.p99_us / 1_000,
    copies: sent_bytes / (turn.responses * load.value_bytes * (NODES - 1)),
    has_election: (await target.term()) !== term,
    error: turn.error,
  };
}

/** The time from the silent loss of the leader until a new client has written at another node. */
async function measureFailover(target: Target): Promise<number> {
  const leader = await withGenerator((generator) => connect(generator, target, ONE_WRITE));
  await links.set(NETWORKS[FAILOVER_NETWORK], leader);
  // The loss falls on any phase of the heartbeats.
  await pause(500 * (1 + Math.random()));
  const others = { ...target, addresses: target.addresses.toSpliced(leader, 1) };
  const took_ms = await withGenerator(async (generator) => {
    await links.cutLeader(NETWORKS[FAILOVER_NETWORK], leader);
    const from_ms = performance.now();
    const { error } = await generator.attempt(others, ONE_WRITE, 0);
    if (error !== undefined) throw new BenchError(`no write succeeded after a failover: ${error}`);
    return performance.now() - from_ms;
  });
  await links.set(NETWORKS.zones, leader);
  await pause(REJOIN_MS);
  return took_ms;
}

async function measureKept(script: string): Promise<SystemResults['kept']> {
  const cluster = await KeptCluster.start({ freshCluster }, { script });
  const { node, front } = (await cluster.placement()).primary;
  const { address } = node.address;
  const client = await ProgramClient.open(front, undefined, address);
  const write = async (for_ms: number): Promise<number[]> => {
    const times_ms: number[] = [];
    for (const end_ms = performance.now() + for_ms; performance.now() < end_ms;) {
      times_ms.push(await client.ask('write'));
    }
    return times_ms;
  };
  await write(job.warm_up_ms);
  const primary = places.findIndex((place) => place.address === address);
  const results: SystemResults['kept'][number][] = [];
  for (const name of KEPT_NETWORKS) {
    await links.set(NETWORKS[name], primary);
    const times_ms = await write(job.turn_ms);
    const total_ms = times_ms.reduce((sum, ms) => sum + ms, 0);
    const per_s = (1_000 * times_ms.length) / total_ms;
    results.push({ per_s, p50_ms: quantile(times_ms, 0.5), p99_ms: quantile(times_ms, 0.99) });
  }
  client.close();
  return results;
}

const target = await startTarget();
await withGenerator((generator) => connect(generator, target, WARM_UP, job.warm_up_ms));
const cells: CellResult[] = [];
for (const cell of CELLS) {
  cells.push(await withGenerator((generator) => measureCell(generator, target, cell)));
}
const failovers_ms: number[] = [];
while (failovers_ms.length < job.failovers) failovers_ms.push(await measureFailover(target));
await target.stop();
const kept = job.has_kept && 'script' in job.system ? await measureKept(job.system.script) : [];
const results: SystemResults = { cells, failovers_ms, kept };
process.stdout.write(JSON.stringify(results), () => process.exit(0));
