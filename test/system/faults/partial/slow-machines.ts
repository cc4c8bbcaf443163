/** One slow machine, or slow links everywhere, on real nodes (docs/reference/fault-model.md, "Slow machines"). */
import { expect } from 'chai';
import { randomBytes } from 'node:crypto';
import { appendFileSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import type { ClusterView } from '../../../../src/server/monitoring/cluster-view.js';
import type { TestNode } from '../../../support/cluster.js';
import { others } from '../network/support.js';
import type { Rows, World } from '../support/rows.js';
import { tamper } from '../support/strace.js';
import { FAULTS, type Fault } from './faults.js';
import { HAS_CGROUPS, limit } from './machine.js';
import { Service, type Mode } from './service.js';

/** If set, each row appends a JSON line with its results to this file. */
const REPORT = process.env['FAULTS_REPORT'];

/** The bound of the fault model. */
const MAX_WAIT_MS = 60_000;

/** The service has recovered once this many requests in a row have each taken less than `PROMPT_MS`. */
const PROMPT_REQUESTS = 10;
const PROMPT_MS = 1_000;

/** Clients per node. Together they need several seconds of a slow link. */
const CLIENTS = 2;

const UPLOAD_BYTES = 12_000_000;

function throttled(direction: 'incoming' | 'outgoing'): Fault['begin'] {
  return ({ network, host }) => network.throttle(host, direction, 1);
}

const SLOW_MACHINES: Readonly<Record<string, Fault['begin']>> = {
  'an uplink of 1 Mbit/s': throttled('outgoing'),
  'a downlink of 1 Mbit/s': throttled('incoming'),
  'a packet loss of 20%': async ({ network, host }) => {
    await network.lose(host, 0.2);
    return () => network.heal();
  },
  'a small path MTU': FAULTS['has a wrong MTU']!.begin,
  ...(HAS_CGROUPS && {
    '2% of a core': ({ node }) => limit(node, 'cpu', { cfs_quota_us: ['2000', '-1'] }),
  }),
};

const isProtected = ({ may_fail, leader, kept }: ClusterView): boolean =>
  may_fail === 1 && leader !== null && (kept?.member ?? leader) === leader;

/** Sends one request through a node, and returns whether it has succeeded. */
type Load = (service: Service, node: TestNode) => Promise<boolean>;

const WRITES: Load = (service, node) => service.writesLargeValue(node);
const READS: Load = async (service, node) =>
  (await service.request(node, { op: 'get', key: 'large' })).status === 200;

/**
 * Sends requests through `nodes` until `isOver`, which gets the number of prompt ones in a row. Returns the time of
 * the longest.
 */
async function runClients(
  service: Service,
  nodes: readonly TestNode[],
  isOver: (prompt_requests: number) => boolean,
  load = WRITES,
): Promise<number> {
  let prompt_requests = 0;
  let longest_ms = 0;
  const client = async (node: TestNode): Promise<void> => {
    while (!isOver(prompt_requests)) {
      const began_ms = performance.now();
      const has_succeeded = await load(service, node);
      const took_ms = Math.round(performance.now() - began_ms);
      longest_ms = Math.max(longest_ms, took_ms);
      prompt_requests = has_succeeded && took_ms < PROMPT_MS ? prompt_requests + 1 : 0;
      await pause(100);
    }
  };
  await Promise.all(nodes.flatMap((node) => Array.from({ length: CLIENTS }, () => client(node))));
  return longest_ms;
}

function report(result: object): void {
  if (REPORT !== undefined) appendFileSync(REPORT, `${JSON.stringify(result)}\n`);
}

interface Cell {
  readonly title: string;
  readonly role: 'leader' | 'follower';
  readonly begin: Fault['begin'];
  readonly load?: Load;
}

/**
 * A slow follower stays slow for the whole bound and has clients of its own. Their delays are what could make a
 * healthy primary give up the program.
 */
async function slowMachine(service: Service, { title, role, begin, load }: Cell): Promise<void> {
  const { all, network } = service;
  const before = await service.untilView(all.nodes[0]!, 'a healthy cluster', isProtected);
  const leader = await all.leader();
  const faulty = role === 'leader' ? leader : others(all, leader)[0]!;
  const healthy = others(all, faulty);
  const repair = await begin({ node: faulty, network, host: all.nodes.indexOf(faulty) });
  const began_ms = performance.now();
  const isLate = (): boolean => performance.now() - began_ms > MAX_WAIT_MS;
  let wait_ms = Infinity;
  const isOver = (prompt_requests: number): boolean => {
    if (prompt_requests >= PROMPT_REQUESTS) wait_ms = Math.min(wait_ms, performance.now() - began_ms);
    return isLate() || (role === 'leader' && wait_ms < Infinity);
  };
  const own_clients = runClients(service, role === 'follower' ? [faulty] : [], isLate, load);
  const longest_ms = await runClients(service, healthy, isOver, load).finally(repair);
  await own_clients;
  const after = await service.untilView(healthy[0]!, 'a leader', (view) => view.leader !== null);
  const restarts = (after.kept?.epoch ?? 0) - (before.kept?.epoch ?? 0);
  report({ title, wait_ms: Math.round(wait_ms), longest_ms, restarts });
  expect(wait_ms, 'the time until requests are prompt').to.be.at.most(MAX_WAIT_MS);
  expect(restarts, 'the restarts').to.be.at.most(role === 'leader' ? 1 : 0);
}

/** Checks that `action` restarts nothing while every node has an uplink of 5 Mbit/s. */
async function withSlowLinks(service: Service, action: () => Promise<unknown>): Promise<void> {
  const { all, network } = service;
  const before = await service.untilView(all.nodes[0]!, 'a healthy cluster', isProtected);
  const repairs = await Promise.all(all.nodes.map((_, host) => network.throttle(host, 'outgoing', 5)));
  await action();
  for (const repair of repairs) await repair();
  const after = await service.untilView(all.nodes[0]!, 'the recovery', isProtected);
  expect(after.kept?.epoch).to.equal(before.kept?.epoch);
}

function writesOverSlowLinks(service: Service): Promise<void> {
  const { nodes } = service.all;
  const until_ms = performance.now() + 1.5 * MAX_WAIT_MS;
  const isOver = (): boolean => performance.now() > until_ms;
  return withSlowLinks(service, () => runClients(service, [...nodes, ...nodes], isOver));
}

/** The value crosses a slow link to the primary, to each replica, and back in the response. */
function uploadOverSlowLinks(service: Service): Promise<void> {
  return withSlowLinks(service, async () => {
    const replica = others(service.all, await service.all.leader())[0]!;
    const value = randomBytes(UPLOAD_BYTES).toString('base64');
    const { status, body } = await replica.request('/requests', {
      port: service.portOf(replica),
      body: JSON.stringify({ op: 'put', key: 'upload3', value }),
      timeout_ms: 3 * MAX_WAIT_MS,
    });
    expect([status, body.includes(value)]).to.eql([200, true]);
  });
}

function rowOf(mode: Mode, run: (service: Service) => Promise<void>): Rows[string] {
  return async (world: World) => {
    const service = await Service.create(world, mode);
    try {
      await service.start(false);
      service.is_slow = true;
      await run(service);
      await service.expectNothingLost();
    } finally {
      await service.stop();
    }
  };
}

function slowFlushes(service: Service): Fault['begin'] {
  return async ({ node }) => {
    const strace = await tamper(service.all, node, 'fdatasync,fsync', 'delay_enter=3s');
    return () => strace.end('SIGKILL');
  };
}

function readsRow(mode: Mode): readonly [string, Rows[string]] {
  const title = `the others read promptly beside a slow leader with an uplink of 1 Mbit/s (${mode})`;
  const cell: Cell = { title, role: 'leader', begin: throttled('outgoing'), load: READS };
  return [title, rowOf(mode, (service) => slowMachine(service, cell))];
}

const matrix_rows: Rows = Object.fromEntries(
  (['--keep DIR', '--app'] as const).flatMap((mode) => [
    ...(['leader', 'follower'] as const).flatMap((role) =>
      [...Object.keys(SLOW_MACHINES), 'flushes of 3 s'].map((name) => {
        const title = `the others serve promptly beside a slow ${role} with ${name} (${mode})`;
        const run = (service: Service): Promise<void> =>
          slowMachine(service, { title, role, begin: SLOW_MACHINES[name] ?? slowFlushes(service) });
        return [title, rowOf(mode, run)] as const;
      }),
    ),
    [
      `uplinks of 5 Mbit/s on every node restart nothing (${mode})`,
      rowOf(mode, writesOverSlowLinks),
    ] as const,
    readsRow(mode),
  ]),
);

export const slow_machine_rows: Rows = {
  ...matrix_rows,
  'an upload completes over uplinks of 5 Mbit/s on every node': rowOf('--keep DIR', uploadOverSlowLinks),
};
