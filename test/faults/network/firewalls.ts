/** Each firewall rule, on the leader and on a follower, with `--app` and with `--keep`. */
import { randomBytes } from 'node:crypto';
import type { ClusterView } from '../../../src/server/monitoring/cluster-view.js';
import type { Cluster, TestNode } from '../../support/cluster.js';
import { slowRows, some } from '../../support/depth.js';
import { eventually, Program } from '../../support/process.js';
import { expectConsistent, load, type Load } from '../support/load.js';
import type { Network } from '../support/namespaces.js';
import { ProgramCluster, type RegistersMachine } from '../support/program-cluster.js';
import type { Rows, World } from '../support/rows.js';
import { others, STABLE_LEADER_FLAGS } from './support.js';
import type { HttpOptions } from '../../support/node-host.js';

type Rule = (network: Network, host: number) => Promise<void>;

const RULES: Record<string, Rule> = {
  'incoming TCP': (network, host) => network.firewall(host, 'incoming', 'tcp'),
  'all incoming packets': (network, host) => network.cut([0, 1, 2], [host]),
  'incoming UDP': (network, host) => network.firewall(host, 'incoming', 'udp'),
  'new incoming connections': (network, host) => network.firewall(host, 'incoming', 'syn'),
  'new outgoing connections': (network, host) => network.firewall(host, 'outgoing', 'syn'),
};

const LOAD = { clients: 2, pace_ms: 50 };

/** A cluster under load. */
interface Service {
  readonly all: Cluster;
  readonly network: Network;
  readonly work: Load;
  /** Whether a large write through this node is acknowledged. */
  writes(node: TestNode): Promise<boolean>;
  restart(node: TestNode): Promise<void>;
  expectConsistent(): Promise<unknown>;
}

/** Its value is unique, and too large for a datagram even if it is compressed. */
function largePut(): HttpOptions {
  const value = randomBytes(150_000).toString('base64');
  return { body: JSON.stringify({ op: 'put', key: 'large', value }), timeout_ms: 3_000 };
}

const MODES: Record<string, (world: World) => Promise<Service>> = {
  async '--keep'({ start }) {
    const { all, network } = await start({ nodes: 3, starting: [] });
    const program = await ProgramCluster.start(all);
    const work = program.load(LOAD);
    const machineOf = (node: TestNode): RegistersMachine =>
      program.machines.find((one) => one.node === node)!;
    const writes = async (node: TestNode): Promise<boolean> => {
      const port = machineOf(node).proxy_port;
      return (await node.request('/', { ...largePut(), port })).status === 200;
    };
    return {
      all,
      network,
      work,
      writes,
      restart: (node) => machineOf(node).start(),
      expectConsistent: () => program.expectConsistent(work),
    };
  },
  async '--app'({ start }) {
    const { all, network } = await start({ nodes: 3, app: 'kvapp', flags: ['--http-requests'] });
    const work = load(all, LOAD);
    const writes = async (node: TestNode): Promise<boolean> =>
      (await node.request('/requests', largePut())).status === 200;
    return {
      all,
      network,
      work,
      writes,
      restart: (node) => node.start(),
      expectConsistent: () => expectConsistent(all, work),
    };
  },
};

function untilView(
  node: TestNode,
  description: string,
  holds: (view: ClusterView) => boolean,
): Promise<ClusterView> {
  let view: ClusterView | undefined;
  const poll = async (): Promise<ClusterView | undefined> => {
    const { status, body } = await node.request('/cluster');
    view = status === 200 ? (JSON.parse(body) as ClusterView) : undefined;
    return view !== undefined && holds(view) ? view : undefined;
  };
  return eventually(description, poll, { seen: () => [view?.may_fail, view?.troubles] });
}

async function expectServed(service: Service, nodes: readonly TestNode[]): Promise<void> {
  for (const node of nodes) {
    await eventually(`a write through ${node.name}`, async () => (await service.writes(node)) || undefined);
  }
}

async function run(service: Service, rule: Rule, role: 'leader' | 'follower'): Promise<void> {
  const { all, network, work } = service;
  await work.more(10);
  const { members, leader } = await untilView(
    all.nodes[0]!,
    'a spare node',
    ({ may_fail, leader, kept }) => may_fail === 1 && leader !== null && (kept?.member ?? leader) === leader,
  );
  const { id, address } = members.find((member) => (member.id === leader) === (role === 'leader'))!;
  const faulty = all.nodes.find(({ name }) => name === address)!;
  const healthy = others(all, faulty);
  const isNamed = ({ troubles }: ClusterView): boolean =>
    troubles.some(({ code, text }) => code === 'link-broken' && new RegExp(`[Nn]ode ${id} `).test(text));

  await rule(network, all.nodes.indexOf(faulty));
  await expectServed(service, healthy);
  await untilView(healthy[0]!, 'the fault in the status', (view) => view.may_fail === 0 && isNamed(view));
  await faulty.until('the end of its readiness', ({ ready }) => !ready);
  await all.leader(healthy);

  await network.heal();
  await untilView(healthy[0]!, 'the recovery', (view) => view.may_fail === 1 && !isNamed(view));
  // The status claims that a failure is tolerated, which now needs the machine that was faulty.
  const killed = await all.leader();
  await killed.kill();
  await expectServed(service, others(all, killed));
  await service.restart(killed);
  await service.expectConsistent();
}

const cells = Object.entries(RULES).flatMap(([traffic, rule]) =>
  (['leader', 'follower'] as const).flatMap((role) =>
    Object.entries(MODES).map(
      ([mode, startService]) =>
        [
          `the others serve and report it if a ${role} drops ${traffic} (${mode})`,
          async (world: World) => run(await startService(world), rule, role),
        ] as const,
    ),
  ),
);

/** The stalled follower still greets, so the other one stays excluded, and only its votes complete a majority. */
async function stallOtherFollower({ start }: World): Promise<void> {
  const { all, network } = await start({ nodes: 3, app: 'kvapp', flags: STABLE_LEADER_FLAGS });
  const work = load(all, LOAD);
  const leader = await all.leader();
  const [isolated, stalled] = others(all, leader);
  await network.firewall(all.nodes.indexOf(isolated!), 'incoming', 'syn');
  await leader.process.logged('member-isolated');
  const delay = ['-e', 'trace=fdatasync,fsync', '-e', 'inject=fdatasync,fsync:delay_enter=200s'];
  const strace = new Program('strace', ['strace', '-f', ...delay, '-p', String(stalled!.process.pid)]);
  try {
    await strace.until('a delayed flush', () => strace.stderr.includes('sync(') || undefined);
    await work.more(50);
  } finally {
    await strace.end('SIGKILL');
  }
  await network.heal();
  await expectConsistent(all, work);
}

export const rows: Rows = {
  ...Object.fromEntries(some(1, cells)),
  ...slowRows({
    "an isolated follower still votes when the other follower's disk stalls": stallOtherFollower,
  }),
};
