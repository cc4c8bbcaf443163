/** Each partial failure, on the leader and on a follower, with `--app`, with `--keep DIR` and in a pair. */
import { expect } from 'chai';
import { appendFileSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import type { ClusterView } from '../../../../src/server/monitoring/cluster-view.js';
import type { Problem } from '../../../../src/server/monitoring/problem.js';
import { firing, samplesOf } from '../../monitoring/promtool.js';
import type { TestNode } from '../../../support/cluster.js';
import { slowRows, some } from '../../../support/depth.js';
import { MINIO } from '../../../support/minio.js';
import { eventually, paxosd, Program, runToEnd } from '../../../support/process.js';
import { others, STABLE_LEADER_FLAGS } from '../network/support.js';
import { endNode } from '../support/end-node.js';
import { expectConsistent, load } from '../support/load.js';
import type { Rows, World } from '../support/rows.js';
import { tamper } from '../support/strace.js';
import { BRIEF_FAULTS, FAULTS, type Fault } from './faults.js';
import { HAS_CGROUPS } from './machine.js';
import { OpenConnection } from './open-connection.js';
import { CHECKOUT, MODES, Service, type Mode } from './service.js';
import { slow_machine_rows } from './slow-machines.js';

/** If set, each cell appends a JSON line with its times to this file, and fails if they exceed the limits. */
const REPORT = process.env['FAULTS_REPORT'];

const MAX_OUTAGE_MS = 15_000;
const MAX_CLOSE_MS = 15_000;

/** A slow primary gets up to six grace periods instead of one. */
const SLOW_PRIMARY_EXTRA_MS = 25_000;

/** An outage has ended only after several successful writes, so the measurement outlasts its limit. */
const MEASURE_MS = 19_000;

/** With the time that TCP and an election need afterwards, this is still well within the grace period. */
const BRIEF_MS = 2_000;

/** These describe the test machine, or a single flush up to a minute ago. */
const UNRELATED_PROBLEMS = ['disk-space', 'disk-slow'];

/** The general alert, and those that replace it for their problem. */
const ALERTS = ['PaxosdProblem', 'PaxosdNodeDown', 'PaxosdPairUnprotected'];

interface Cell {
  readonly title: string;
  readonly fault: Fault;
  readonly role: 'leader' | 'follower';
  readonly mode: Mode;
}

function problemsIn({ troubles }: ClusterView): Problem[] {
  return troubles.filter(({ code }) => code !== undefined && !UNRELATED_PROBLEMS.includes(code));
}

function isHealthy(view: ClusterView): boolean {
  const { may_fail, leader, kept } = view;
  return (
    may_fail === 1 && problemsIn(view).length === 0 && leader !== null && (kept?.member ?? leader) === leader
  );
}

/** Checks that clients are served again, and that no connection hangs. */
async function expectService(
  service: Service,
  { title, fault, role, mode }: Cell,
  healthy: readonly TestNode[],
  connections: readonly OpenConnection[],
): Promise<void> {
  const began_ms = performance.now();
  const closing = Promise.all(connections.map((one) => one.untilUsableOrClosed(healthy[0]!))).then(() =>
    Math.round(performance.now() - began_ms),
  );
  closing.catch(() => undefined);
  if (REPORT !== undefined) {
    const is_slow_primary = fault.slows_primary === true && role === 'leader' && mode !== '--app';
    const extra_ms = is_slow_primary ? SLOW_PRIMARY_EXTRA_MS : 0;
    const outage_ms = await service.measureOutage(healthy, MEASURE_MS + extra_ms);
    const close_ms = await Promise.race([closing, Promise.resolve(Infinity)]);
    appendFileSync(REPORT, `${JSON.stringify({ title, outage_ms, close_ms })}\n`);
    if (CHECKOUT !== undefined) return;
    expect(outage_ms, 'the outage').to.be.at.most(MAX_OUTAGE_MS + extra_ms);
    expect(close_ms, 'the time to close connections').to.be.at.most(MAX_CLOSE_MS + extra_ms);
  }
  await service.untilServed(healthy);
  await closing;
}

/** Checks that the status names the machine and promises no tolerance, and that an alert fires. */
async function expectReported(service: Service, id: number, healthy: readonly TestNode[]): Promise<void> {
  const name = new RegExp(`(node|member) ${id}\\b`, 'i');
  await service.untilView(
    healthy[0]!,
    'the fault in the status',
    (view) =>
      view.may_fail === 0 && problemsIn(view).some(({ text, advice }) => name.test(`${text} ${advice}`)),
  );
  await eventually(
    'an alert',
    async () => {
      const samples = [...(await samplesOf({ nodes: [...healthy] }))];
      const related = samples.filter(([series]) => !UNRELATED_PROBLEMS.some((code) => series.includes(code)));
      return (await firing(new Map(related))).some((alert) => ALERTS.includes(alert)) || undefined;
    },
    { poll_ms: 1_000 },
  );
}

async function runCell(service: Service, cell: Cell): Promise<void> {
  const { all, network } = service;
  const { fault, role } = cell;
  await service.start(fault.needs_volume === true);
  const { members, leader } = await service.untilView(all.nodes[0]!, 'a healthy cluster', isHealthy);
  const { id, address } = members.find((member) => (member.id === leader) === (role === 'leader'))!;
  const faulty = all.nodes.find(({ name }) => name === address)!;
  const healthy = others(all, faulty);
  const connections = await Promise.all(
    (fault.blocks_clients ? healthy : all.nodes).map((node) => OpenConnection.open(service, node)),
  );

  const store = service.stores.get(faulty);
  if (store && fault.blocks_bucket) store.fault = () => 'drop-request';
  all.note(`the fault of node ${id} begins at ${new Date().toISOString()}`);
  const repair = await fault.begin({ node: faulty, network, host: all.nodes.indexOf(faulty) });
  try {
    await expectService(service, cell, healthy, connections);
    if (CHECKOUT !== undefined) return;
    await expectReported(service, id, healthy);
  } finally {
    await repair();
  }
  if (store) store.fault = () => undefined;
  await service.untilView(healthy[0]!, 'the recovery', (view) => isHealthy(view) || !faulty.running);
  await service.startStoppedNodes();
  await service.untilView(healthy[0]!, 'the recovery', isHealthy);

  // The status claims that a failure is tolerated. The hardest one needs the machine that was faulty.
  const current = await all.leader();
  const killed = current === faulty ? healthy[0]! : current;
  await endNode(killed, 'SIGKILL');
  await service.untilServed(others(all, killed));
  await service.startStoppedNodes();
  await service.untilServed([killed]);
  await service.expectNothingLost();
}

function isPossible({ fault, mode }: Cell): boolean {
  if (fault.needs_volume && process.getuid?.() !== 0) return false;
  return (HAS_CGROUPS || !fault.needs_cgroups) && (mode !== 'pair' || MINIO !== undefined);
}

function cellOf(name: string, role: Cell['role'], mode: Mode): Cell {
  const fault = FAULTS[name] ?? expect.fail(`there is no fault "${name}"`);
  return { title: `a ${role} ${name} (${mode})`, fault, role, mode };
}

const CELLS = Object.keys(FAULTS).flatMap((name) =>
  (['leader', 'follower'] as const).flatMap((role) => MODES.map((mode) => cellOf(name, role, mode))),
);

/** The cells that this machine cannot run. */
export const skipped: readonly string[] = some(1, CELLS)
  .filter((cell) => !isPossible(cell))
  .map(({ title }) => title);

const cells = CELLS.filter(isPossible).map((cell) => {
  const row = async (world: World): Promise<void> => {
    const service = await Service.create(world, cell.mode);
    await runCell(service, cell).finally(() => service.stop());
  };
  return [cell.title, row] as const;
});

async function runBriefFault(service: Service, { fault }: Cell): Promise<void> {
  const { all, network } = service;
  await service.start(fault.needs_volume === true);
  const before = await service.untilView(all.nodes[0]!, 'a healthy cluster', isHealthy);
  const primary = await all.leader();
  const store = service.stores.get(primary);
  if (store && fault.blocks_bucket) store.fault = () => 'drop-request';
  const repair = await fault.begin({ node: primary, network, host: all.nodes.indexOf(primary) });
  await pause(BRIEF_MS);
  await repair();
  if (store) store.fault = () => undefined;

  await service.untilServed(all.nodes);
  const after = await service.untilView(primary, 'the recovery', isHealthy);
  const { epoch, starts, pid } = before.kept!;
  expect(after.kept, 'the run of the program').to.include({ epoch, starts, pid });
  await service.expectNothingLost();
}

const briefCells = Object.entries(BRIEF_FAULTS)
  .flatMap(([name, fault]) =>
    (['--keep DIR', 'pair'] as const).map((mode): Cell => ({
      title: `a primary that briefly ${name} keeps its program (${mode})`,
      fault,
      role: 'leader',
      mode,
    })),
  )
  .filter(isPossible)
  .map((cell) => {
    const row = async (world: World): Promise<void> => {
      const service = await Service.create(world, cell.mode);
      await runBriefFault(service, cell).finally(() => service.stop());
    };
    return [cell.title, row] as const;
  });

/** With three voters, the leader then fails, so that an election and a promotion need the slow disks too. */
async function slowFlushesEverywhere(world: World, mode: Mode): Promise<void> {
  const service = await Service.create(world, mode);
  const { all } = service;
  const delays: Program[] = [];
  const write = async (node: TestNode): Promise<true | undefined> =>
    (await service.request(node, { op: 'put', key: 'slow', value: 'x' })).status === 200 || undefined;
  try {
    await service.start(false);
    const before = await service.untilView(all.nodes[0]!, 'a healthy cluster', isHealthy);
    const leader = await all.leader();
    service.is_slow = true;
    for (const node of all.nodes) delays.push(await tamper(all, node, 'fdatasync,fsync', 'delay_enter=2s'));
    for (let i = 0; i < 4; i++) await eventually('a slow write', () => write(leader));
    const { kept, voters } = await service.untilView(leader, 'a slow service in the status', (view) =>
      problemsIn(view).some(({ code }) => code === 'service-slow'),
    );
    expect([kept?.epoch, kept?.member, voters]).to.eql([
      before.kept?.epoch,
      before.kept?.member,
      before.voters,
    ]);
    if (mode !== 'pair') {
      await endNode(leader, 'SIGKILL');
      await all.leader(others(all, leader));
      await eventually('a slow write after the failover', () => write(others(all, leader)[0]!));
    }
    for (const delay of delays.splice(0)) await delay.end('SIGTERM');
    await service.startStoppedNodes();
    await service.expectNothingLost();
  } finally {
    for (const delay of delays) await delay.end('SIGKILL');
    await service.stop();
  }
}

/** Resolves when the first flush is delayed. */
async function delayFlushes(node: TestNode, duration: string): Promise<Program> {
  const delay = ['-e', 'trace=fdatasync,fsync', '-e', `inject=fdatasync,fsync:delay_enter=${duration}`];
  const strace = new Program('strace', ['strace', '-f', ...delay, '-p', String(node.process.pid)]);
  await strace.until('a delayed flush', () => strace.stderr.includes('sync(') || undefined);
  return strace;
}

/** The stalled follower still greets, so the other one stays excluded, and only its votes complete a majority. */
async function stallOtherFollower({ start }: World): Promise<void> {
  const { all, network } = await start({ nodes: 3, app: 'kvapp', flags: STABLE_LEADER_FLAGS });
  const work = load(all, { clients: 2, pace_ms: 100 });
  const leader = await all.leader();
  const [isolated, stalled] = others(all, leader);
  await network.firewall(all.nodes.indexOf(isolated!), 'incoming', 'syn');
  await leader.process.logged('member-isolated');
  const strace = await delayFlushes(stalled!, '200s');
  try {
    await work.more(50);
  } finally {
    await strace.end('SIGKILL');
  }
  await network.heal();
  await expectConsistent(all, work);
}

/** As when the original service is still enabled on the replicas. A slow service is better than none. */
async function slowPrimaryWithoutSuccessor(world: World, mode: Mode): Promise<void> {
  const service = await Service.create(world, mode);
  const { all } = service;
  const programs: Program[] = [];
  try {
    await service.start(false);
    await service.untilView(all.nodes[0]!, 'a healthy cluster', isHealthy);
    const primary = await all.leader();
    for (const replica of others(all, primary)) {
      const listen = `net.createServer((socket) => socket.destroy()).listen(${service.machineOf(replica)!.port}, '127.0.0.1')`;
      programs.push(new Program('listener', [...replica.host.within, process.execPath, '-e', listen]));
      await replica.process.logged('keep-ineligible');
    }
    programs.push(await delayFlushes(primary, '250ms'));
    // With that delay, these requests outlast the detection and any failover.
    for (let i = 0; i < 30; i++) await service.untilServed([primary]);
    await service.expectNothingLost();
  } finally {
    for (const program of programs) await program.end('SIGKILL');
    await service.stop();
  }
}

/**
 * The leader's longer heartbeat interval makes it the last to notice its isolation, and the delayed flushes leave votes in flight
 * at that moment. It therefore commits entries that it cannot announce, and that no node can fetch from it.
 */
async function isolateLeaderThatIsAhead({ start }: World): Promise<void> {
  const { all, network } = await start({ nodes: 3, app: 'kvapp', starting: [] });
  const leader = all.nodes[0]!;
  const followers = others(all, leader);
  await Promise.all(
    all.nodes.map((node) =>
      node.start('--leader-timeout-ms', '2000', '--heartbeat-ms', node === leader ? '800' : '100'),
    ),
  );
  await eventually('the transfer of the leadership', async () => {
    await runToEnd([...leader.within, ...paxosd('transfer-leader', leader.name)]);
    return (await all.leader()) === leader || undefined;
  });
  const work = load(all, { clients: 8, pace_ms: 0, put_share: 1 });
  await work.more(20);
  const delays = await Promise.all(
    followers.map((node) => tamper(all, node, 'fdatasync,fsync', 'delay_enter=200ms')),
  );
  await network.firewall(0, 'incoming', 'syn');
  const successor = await all.leader(followers);
  const { chosen } = (await leader.until('its status', () => true)).entries;
  await successor.until('new commits', ({ entries }) => entries.chosen > chosen);
  for (const strace of delays) await strace.end('SIGTERM');
  await network.heal();
  await expectConsistent(all, work);
}

export const rows: Rows = {
  ...Object.fromEntries([cells[0]!, briefCells[0]!]),
  ...slowRows({
    ...Object.fromEntries([...cells.slice(1), ...briefCells.slice(1)]),
    ...Object.fromEntries(
      MODES.filter((mode) => mode !== 'pair' || MINIO !== undefined).map((mode) => [
        `flushes of 2 s on every node only slow down the service (${mode})`,
        (world: World) => slowFlushesEverywhere(world, mode),
      ]),
    ),
    ...slow_machine_rows,
    "an isolated follower still votes when the other follower's disk stalls": stallOtherFollower,
    'the others continue without an isolated leader that has the highest commit index':
      isolateLeaderThatIsAhead,
    'a slow primary stays if no replica could start the program': (world: World) =>
      slowPrimaryWithoutSuccessor(world, '--keep DIR'),
    ...(MINIO !== undefined && {
      'a slow primary stays if the other node of a pair could not start the program': (world: World) =>
        slowPrimaryWithoutSuccessor(world, 'pair'),
    }),
  }),
};
