/** Measures what a test script waits for: the time from one command to the first write of a new cluster. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp } from 'node:fs/promises';
import { connect } from 'node:net';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { MessageType } from '../../src/core/types/message.js';
import { endWithBench } from '../children.js';
import { checkoutsOf, releaseOf, type Checkout, type Context, type Measure } from '../context.js';
import { LOOPBACK } from '../paths.js';
import { startPeer, type Peer } from '../peer/peer.js';
import { preparePeer } from '../peer/peers.js';
import { freePorts } from '../ports.js';
import { over, shuffled } from '../stats.js';
import { until } from '../wait.js';

const NODES = 3;
const TIMEOUT_MS = 60_000;

/** The polling shares the cores with the starting nodes. */
const POLL_MS = 25;

/** A start varies more than a rate, and takes less time. */
const STARTS_PER_ROUND = 3;

interface Subject {
  readonly name: string;
  /** Starts a cluster in an empty directory, and stops it after its first write. Returns the seconds until then. */
  readonly start: (directory: string) => Promise<number>;
  readonly version_command?: readonly string[];
  readonly first_write_s: number[];
  readonly version_s: number[];
}

export const firstWrite: Measure = {
  name: 'first-write',
  title: 'Time to the first write',
  steps: ({ rounds }) => STARTS_PER_ROUND * rounds,
  async run(context) {
    const subjects = await subjectsOf(context);
    const starts = this.steps(context.scale);
    for (let round = 1; round <= starts; round++) {
      context.step(`new clusters, round ${round}`);
      for (const { start, version_command, first_write_s, version_s } of shuffled(subjects)) {
        first_write_s.push(await start(await mkdtemp(join(context.directory, 'first-write-'))));
        if (version_command !== undefined) version_s.push(secondsOf(version_command));
      }
    }
    const cell = (seconds: readonly number[]): string =>
      seconds.length === 0 ? '' : over(seconds, (s) => s);
    const table = {
      name: 'seconds',
      headings: ['three new nodes', 's to the first write', 's for `--version`'],
      rows: subjects.map(({ name, first_write_s, version_s }) => [
        name,
        cell(first_write_s),
        cell(version_s),
      ]),
    };
    return { title: this.title, text: [`${starts} starts each, in random order.`], tables: [table] };
  },
};

async function subjectsOf(context: Context): Promise<Subject[]> {
  const subjects: Omit<Subject, 'first_write_s' | 'version_s'>[] = checkoutsOf(context).map((checkout) => ({
    name: `paxosd ${releaseOf(checkout)}`,
    start: (directory) => startPaxosd(checkout, directory),
    version_command: [checkout.script, '--version'],
  }));
  if (context.peers.includes('etcd')) {
    const etcd = await preparePeer('etcd', await mkdtemp(join(context.directory, 'etcd-')));
    subjects.push({ name: etcd.name, start: (directory) => startEtcd(etcd, directory) });
  }
  return subjects.map((subject) => ({ ...subject, first_write_s: [], version_s: [] }));
}

function secondsOf(words: readonly string[]): number {
  const began_ms = performance.now();
  spawnSync(process.execPath, words);
  return (performance.now() - began_ms) / 1000;
}

async function startPaxosd({ script }: Checkout, directory: string): Promise<number> {
  const ports = await freePorts(2 * NODES);
  const flags = [
    `--base-port=${ports[0]}`,
    `--http-base-port=${ports[NODES]}`,
    `--data-dir=${directory}/data`,
  ];
  const began_ms = performance.now();
  const child = spawn(process.execPath, [script, '--app', 'kvapp', ...flags], { stdio: 'ignore' });
  const exited = once(endWithBench(child), 'exit');
  try {
    return await secondsUntilWrite(began_ms, ports.slice(0, NODES), writeToPaxosd);
  } finally {
    child.kill();
    await exited;
  }
}

async function startEtcd(etcd: Peer, directory: string): Promise<number> {
  const began_ms = performance.now();
  const cluster = await startPeer(etcd, directory);
  try {
    return await secondsUntilWrite(began_ms, cluster.addresses, writeToEtcd);
  } finally {
    await cluster.stop();
  }
}

/** Tries all nodes independently, because one may hold a request while another could serve it. */
async function secondsUntilWrite<Node>(
  began_ms: number,
  nodes: readonly Node[],
  write: (node: Node) => Promise<boolean>,
): Promise<number> {
  let seconds: number | undefined;
  const attempt = async (node: Node): Promise<number | undefined> => {
    if (seconds === undefined && (await write(node).catch(() => false))) {
      seconds ??= (performance.now() - began_ms) / 1000;
    }
    return seconds;
  };
  return Promise.race(
    nodes.map((node) => until('the first write', TIMEOUT_MS, () => attempt(node), POLL_MS)),
  );
}

async function writeToPaxosd(port: number): Promise<boolean> {
  const socket = connect({ host: LOOPBACK, port, signal: AbortSignal.timeout(TIMEOUT_MS) });
  try {
    await once(socket, 'connect');
    const request = { no: 1, value: JSON.stringify({ op: 'put', key: 'k', value: 'v' }) };
    const messages = [
      { type: MessageType.ClientConnectRequest },
      { type: MessageType.ClientRequest, request },
    ];
    socket.write(messages.map((message) => `${JSON.stringify(message)}\n`).join(''));
    for await (const line of createInterface({ input: socket })) {
      const { type } = JSON.parse(line) as { readonly type: number };
      if (type !== MessageType.ClientConn) return type === MessageType.ClientResponse;
    }
    return false;
  } finally {
    socket.destroy();
  }
}

async function writeToEtcd(address: string): Promise<boolean> {
  const body = JSON.stringify({ key: btoa('k'), value: btoa('v') });
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  return (await fetch(`http://${address}/v3/kv/put`, { method: 'POST', body, signal })).ok;
}
