/** The ways in which one machine half works. */
import { isRunning } from '../../../../src/process/processes.js';
import type { TestNode } from '../../../support/cluster.js';
import type { Traffic } from '../support/link-filter.js';
import type { Network } from '../support/namespaces.js';
import { deviceOf, limit, processesOf, run } from './machine.js';

export interface Target {
  readonly node: TestNode;
  readonly network: Network;
  /** Its index in the network. */
  readonly host: number;
}

type Repair = () => unknown;

export interface Fault {
  readonly begin: (target: Target) => Repair | Promise<Repair>;
  /** Whether the machine cannot use a TCP connection that it opens, so that it loses the tiebreaker too. */
  readonly blocks_bucket?: true;
  /** Whether the node cannot even close the connections of its own clients. */
  readonly blocks_clients?: true;
  /** Whether a primary still serves, slowly, so that it gets longer than the grace period. */
  readonly slows_primary?: true;
  readonly needs_volume?: true;
  readonly needs_cgroups?: true;
}

function firewall(direction: 'incoming' | 'outgoing', traffic: Traffic): Fault['begin'] {
  return async ({ network, host }) => {
    await network.firewall(host, direction, traffic);
    return () => network.heal();
  };
}

/** As a hypervisor does for a snapshot. */
const PAUSE: Fault = {
  begin({ node }) {
    const pids = processesOf(node);
    const signal = (name: NodeJS.Signals): void => {
      for (const pid of pids.filter(isRunning)) process.kill(pid, name);
    };
    signal('SIGSTOP');
    return () => signal('SIGCONT');
  },
};

export const FAULTS: Readonly<Record<string, Fault>> = {
  'drops incoming TCP': { begin: firewall('incoming', 'tcp'), blocks_bucket: true },
  'drops all incoming packets': {
    async begin({ network, host }) {
      await network.cut([...network.hosts.keys()], [host]);
      return () => network.heal();
    },
    blocks_bucket: true,
  },
  'drops incoming UDP': { begin: firewall('incoming', 'udp') },
  'drops new incoming connections': { begin: firewall('incoming', 'syn') },
  'drops new outgoing connections': { begin: firewall('outgoing', 'syn'), blocks_bucket: true },
  // As with a full connection-tracking table, the node cannot connect to its own program either.
  'drops new incoming and local connections': {
    async begin({ network, host }) {
      await network.firewall(host, 'incoming', 'syn');
      const healLoopback = await network.firewallLoopback(host, 'syn');
      return () => Promise.all([network.heal(), healLoopback()]);
    },
  },
  'has a wrong MTU': { begin: firewall('incoming', 'large'), blocks_bucket: true },
  'loses its address': {
    async begin({ network, host }) {
      await network.setAddress(host, 'del');
      return () => network.setAddress(host, 'add');
    },
    blocks_bucket: true,
    blocks_clients: true,
  },
  'has a disk with 3 writes per second': {
    begin: ({ node }) =>
      limit(node, 'blkio', { 'throttle.write_iops_device': [`${deviceOf(node)} 3`, `${deviceOf(node)} 0`] }),
    slows_primary: true,
    needs_volume: true,
    needs_cgroups: true,
  },
  'has a frozen file system': {
    begin({ node }) {
      run('fsfreeze', '--freeze', node.directory);
      return () => run('fsfreeze', '--unfreeze', node.directory);
    },
    blocks_clients: true,
    needs_volume: true,
  },
  'gets 1% of a core': {
    begin: ({ node }) => limit(node, 'cpu', { cfs_quota_us: ['1000', '-1'] }),
    blocks_clients: true,
    needs_cgroups: true,
  },
  // Without the OOM killer, a thread that needs another page waits, and a system call fails.
  'gets no more memory': {
    begin: ({ node }) => limit(node, 'memory', { limit_in_bytes: ['1M', '-1'], oom_control: ['1', '0'] }),
    blocks_clients: true,
    needs_cgroups: true,
  },
  'has no free file descriptors': {
    begin({ node }) {
      const pid = `--pid=${node.process.pid}`;
      const before = run('prlimit', pid, '--nofile', '--noheadings', '--output=SOFT');
      run('prlimit', pid, '--nofile=8:');
      return () => node.running && run('prlimit', pid, `--nofile=${before}:`);
    },
    blocks_bucket: true,
    blocks_clients: true,
  },
};

/** The faults of which a short one is common. The others are mistakes in the configuration, or end the process. */
export const BRIEF_FAULTS: Readonly<Record<string, Fault>> = {
  'is paused': PAUSE,
  ...Object.fromEntries(
    [
      'drops all incoming packets',
      'drops incoming TCP',
      'drops incoming UDP',
      'has a frozen file system',
      'gets 1% of a core',
    ].map((name) => [name, FAULTS[name]!]),
  ),
};
