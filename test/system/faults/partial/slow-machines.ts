/** One slow machine, or slow links everywhere, on real nodes (docs/reference/fault-model.md, "Slow machines"). */
import { expect } from 'chai';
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

/** The service has recovered once this many writes in a row have each taken less than `PROMPT_MS`. */
const PROMPT_WRITES = 10;
const PROMPT_MS = 1_000;

/** Writers per node. Together they need several seconds of a slow link. */
const WRITERS = 2;

/** A disk with 15 MB/s needs this time for these bytes. A slow primary is replaced sooner. */
const SCRATCH_BYTES = 600_000_000;
const SCRATCH_FLUSH_MS = 40_000;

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

/** Writes through `nodes` until `isOver`, which gets the number of prompt writes in a row. */
async function write(
  service: Service,
  nodes: readonly TestNode[],
  isOver: (prompt_writes: number) => boolean,
): Promise<void> {
  let prompt_writes = 0;
  const writer = async (node: TestNode): Promise<void> => {
    while (!isOver(prompt_writes)) {
      const began_ms = performance.now();
      const is_written = await service.writesLargeValue(node);
      prompt_writes = is_written && performance.now() - began_ms < PROMPT_MS ? prompt_writes + 1 : 0;
      await pause(100);
    }
  };
  await Promise.all(nodes.flatMap((node) => Array.from({ length: WRITERS }, () => writer(node))));
}

async function slowMachine(
  service: Service,
  title: string,
  role: 'leader' | 'follower',
  begin: Fault['begin'],
): Promise<void> {
  const { all, network } = service;
  const before = await service.untilView(all.nodes[0]!, 'a healthy cluster', isProtected);
  const leader = await all.leader();
  const faulty = role === 'leader' ? leader : others(all, leader)[0]!;
  const healthy = others(all, faulty);
  const repair = await begin({ node: faulty, network, host: all.nodes.indexOf(faulty) });
  const began_ms = performance.now();
  let is_served = false;
  const isOver = (prompt_writes: number): boolean => {
    is_served ||= prompt_writes >= PROMPT_WRITES;
    return is_served || performance.now() - began_ms > MAX_WAIT_MS;
  };
  try {
    await write(service, healthy, isOver);
  } finally {
    await repair();
  }
  const wait_ms = Math.round(performance.now() - began_ms);
  const after = await service.untilView(healthy[0]!, 'a leader', (view) => view.leader !== null);
  const restarts = (after.kept?.epoch ?? 0) - (before.kept?.epoch ?? 0);
  if (REPORT !== undefined) appendFileSync(REPORT, `${JSON.stringify({ title, wait_ms, restarts })}\n`);
  expect(is_served, 'prompt writes within the bound').to.equal(true);
  expect(restarts, 'the restarts').to.be.at.most(role === 'leader' ? 1 : 0);
}

async function slowLinksEverywhere(service: Service): Promise<void> {
  const { all, network } = service;
  const before = await service.untilView(all.nodes[0]!, 'a healthy cluster', isProtected);
  const repairs = await Promise.all(all.nodes.map((_, host) => network.throttle(host, 'outgoing', 5)));
  const until_ms = performance.now() + 1.5 * MAX_WAIT_MS;
  await write(service, [...all.nodes, ...all.nodes], () => performance.now() > until_ms);
  for (const repair of repairs) await repair();
  const after = await service.untilView(all.nodes[0]!, 'the recovery', isProtected);
  expect(after.kept?.epoch).to.equal(before.kept?.epoch);
}

/**
 * The primary's flushes are slow while its program's writes are in the page cache, as during the program's own
 * `fsync`. That would be the same on any node. The kernel's writeback evades a cgroup's limit, so strace slows them.
 */
async function largeOwnFlush(service: Service): Promise<void> {
  const { all } = service;
  const before = await service.untilView(all.nodes[0]!, 'a healthy cluster', isProtected);
  const primary = await all.leader();
  const { status } = await service.request(primary, { op: 'scratch', key: 'scratch', bytes: SCRATCH_BYTES });
  expect(status).to.equal(200);
  const strace = await tamper(all, primary, 'fdatasync,fsync', 'delay_enter=600ms');
  const until_ms = performance.now() + SCRATCH_FLUSH_MS;
  await write(service, others(all, primary), () => performance.now() > until_ms);
  await strace.end('SIGKILL');
  const after = await service.untilView(primary, 'the recovery', isProtected);
  expect(after.kept?.epoch).to.equal(before.kept?.epoch);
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

/** The leader of an application cannot see the requests that wait for its downlink. The fault model says so. */
function faultsOf(mode: Mode, role: 'leader' | 'follower'): string[] {
  const names = [...Object.keys(SLOW_MACHINES), 'flushes of 3 s'];
  return mode === '--app' && role === 'leader' ? names.filter((name) => !name.includes('downlink')) : names;
}

const matrix_rows: Rows = Object.fromEntries(
  (['--keep DIR', '--app'] as const).flatMap((mode) => [
    ...(['leader', 'follower'] as const).flatMap((role) =>
      faultsOf(mode, role).map((name) => {
        const title = `the others serve promptly beside a slow ${role} with ${name} (${mode})`;
        const run = (service: Service): Promise<void> =>
          slowMachine(service, title, role, SLOW_MACHINES[name] ?? slowFlushes(service));
        return [title, rowOf(mode, run)] as const;
      }),
    ),
    [
      `uplinks of 5 Mbit/s on every node restart nothing (${mode})`,
      rowOf(mode, slowLinksEverywhere),
    ] as const,
  ]),
);

export const slow_machine_rows: Rows = {
  ...matrix_rows,
  "a program's own large flush restarts nothing": rowOf('--keep DIR', largeOwnFlush),
};
