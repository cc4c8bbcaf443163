/**
 * Measures one idle cluster and prints its `IdleCosts`: `node idle-process.js KIND SCRIPT DIRECTORY PERIOD_MS`.
 * Each node gets a network namespace and an ext4 volume, because only a link and a device count headers and
 * file system journals. The process must run in namespaces of its own, whose end removes all of that.
 */
import { once } from 'node:events';
import { mkdirSync, readFileSync } from 'node:fs';
import { connect } from 'node:net';
import { basename, join } from 'node:path';
import { Network } from '../test/system/faults/support/namespaces.js';
import { BenchCluster, type Place, type Roles } from './cluster.js';
import type { Context } from './context.js';
import { KeptCluster } from './kept/cluster.js';
import { run } from './kept/directory-cluster.js';
import type { BenchNode } from './node.js';
import { descendants, pss_bytes, watchActivity, type Activity } from './proc.js';
import { pause } from './wait.js';

export type IdleKind = 'directory' | 'app';

/** The costs of one machine. */
export interface MachineCosts extends Activity {
  readonly pss_bytes: number;
  readonly traffic_bytes_per_s: number;
  readonly written_bytes_per_s: number;
}

/** The leader comes first. */
export interface IdleCosts {
  readonly alone: readonly MachineCosts[];
  /** While a client is connected to the proxy. Absent with an application. */
  readonly connected: readonly MachineCosts[] | undefined;
  /** Entries show that the cluster was not idle, as after an election on an overloaded machine. */
  readonly new_entries: number;
}

const NODES = 3;
const VOLUME_SIZE = '2G';

/** The fields of `/sys/block/NAME/stat` and of a line of `/proc/net/dev`. */
const WRITTEN_SECTORS = 6;
const SECTOR_BYTES = 512;
const LINK_BYTES = { received: 1, sent: 9 };

const [kind, script = '', directory = '', period] = process.argv.slice(2);
const period_ms = Number(period);

async function mountVolume(path: string): Promise<string> {
  mkdirSync(path);
  // A lazy initialization would write during the measurement.
  const eager = ['-E', 'lazy_itable_init=0,lazy_journal_init=0'];
  await run('mkfs.ext4', ['-q', '-b', '4096', ...eager, `${path}.img`, VOLUME_SIZE]);
  await run('mount', ['-o', 'loop,noatime', `${path}.img`, path]);
  return path;
}

async function writtenBytes({ directory }: BenchNode): Promise<number> {
  await run('sync', ['--file-system', directory]);
  const device = basename((await run('findmnt', ['-no', 'SOURCE', '--target', directory])).trim());
  const fields = readFileSync(`/sys/block/${device}/stat`, 'latin1').trim().split(/ +/);
  return SECTOR_BYTES * Number(fields[WRITTEN_SECTORS]);
}

function trafficBytes({ pid }: BenchNode): number {
  const fields = /eth0:.*/.exec(readFileSync(`/proc/${pid}/net/dev`, 'latin1'))?.[0].split(/[: ]+/) ?? [];
  return Number(fields[LINK_BYTES.received]) + Number(fields[LINK_BYTES.sent]);
}

async function measure(node: BenchNode): Promise<MachineCosts> {
  const written_bytes = await writtenBytes(node);
  const traffic_bytes = trafficBytes(node);
  const activity = watchActivity([node.pid]);
  await pause(period_ms);
  const seconds = period_ms / 1000;
  return {
    ...activity(),
    traffic_bytes_per_s: (trafficBytes(node) - traffic_bytes) / seconds,
    written_bytes_per_s: ((await writtenBytes(node)) - written_bytes) / seconds,
    pss_bytes: descendants([node.pid]).reduce((sum, pid) => sum + pss_bytes(pid), 0),
  };
}

/** Starts the cluster. `front` is the port of the primary's proxy. */
async function start(places: readonly Place[]): Promise<Roles & { readonly front?: number }> {
  const freshCluster: Context['freshCluster'] = (_nodes, options) =>
    BenchCluster.start({ ...options, nodes: NODES, places, directory });
  if (kind === 'app') {
    const cluster = await freshCluster(NODES, { script, has_key: true, app_on: 'all' });
    return cluster.roles();
  }
  const flags = ['--front-mode', 'http'];
  const cluster = await KeptCluster.start({ freshCluster }, { script, flags });
  const { primary } = await cluster.placement();
  return { ...(await cluster.roles()), front: primary.front };
}

const places: Place[] = [];
for (const [i, host] of (await Network.create(NODES)).hosts.entries()) {
  places.push({ ...host, directory: await mountVolume(join(directory, `volume-${i}`)) });
}
const { leader, followers, front } = await start(places);
const measureAll = (): Promise<MachineCosts[]> => Promise.all([leader, ...followers].map(measure));

async function measureConnected(port: number): Promise<MachineCosts[]> {
  const client = connect({ host: leader.address.address, port });
  await once(client, 'connect');
  return measureAll().finally(() => client.destroy());
}

// The first period lets the nodes preallocate their journals, and compile their periodic work.
await pause(period_ms);
const chosen = async (): Promise<number> => (await leader.status())?.entries.chosen ?? Number.NaN;
const chosen_before = await chosen();
const connected = front === undefined ? undefined : await measureConnected(front);
const alone = await measureAll();
const costs: IdleCosts = { connected, alone, new_entries: (await chosen()) - chosen_before };
process.stdout.write(JSON.stringify(costs), () => process.exit(0));
