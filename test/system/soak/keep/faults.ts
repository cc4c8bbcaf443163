/** The faults and operations of the soak test. Each affects one machine at a time, which the cluster must tolerate. */
import { rm, statfs } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { must } from '../../../support/violation.js';
import {
  BRIEF_FAULTS,
  FAULTS as PARTIAL_FAULTS,
  type Fault as PartialFault,
} from '../../faults/partial/faults.js';
import { HAS_CGROUPS, volumeRoot } from '../../faults/partial/machine.js';
import { tamperAndCount } from '../../faults/support/strace.js';
import { runToEnd } from '../../../support/process.js';
import type { Deployment, Machine } from './deployment.js';
import { deleteFiles, forgetShell, runCronJob } from './operator.js';

/** Ends a fault. A kill or an operation needs none. */
type Repair = () => unknown;
type Begin = (
  machine: Machine,
  deployment: Deployment,
) => Promise<Repair> | Promise<void> | Repair | undefined;
type ProcessName = keyof ReturnType<Machine['pids']>;

export interface Fault {
  readonly name: string;
  readonly role: 'primary' | 'follower';
  /** Whether it may end the node or its replica process. */
  readonly is_fatal: boolean;
  /** Whether it ends within the grace period, so that the program must keep running. */
  readonly is_brief?: true;
  readonly begin: Begin;
}

const FATAL_PARTIAL_FAULTS = ['gets no more memory', 'has no free file descriptors'];

/** The free space after each step of filling a volume. The steps pass the thresholds of the node's checks. */
const FILL_STEPS_MIB = [96, 32, 4];
const FILL_STEP_MS = 2_000;

function pidOf(machine: Machine, name: ProcessName): number {
  const [pid] = machine.pids()[name];
  must(pid !== undefined, `${machine.node.address} has no ${name} process`);
  return pid;
}

function kill(name: ProcessName): Begin {
  return (machine) => void process.kill(pidOf(machine, name), 'SIGKILL');
}

/** Makes the next of these system calls in each thread fail, and every fifth after it. */
function failCalls(name: ProcessName, calls: string, error: string): Begin {
  return async (machine, { all }) => {
    const end = await tamperAndCount(all, pidOf(machine, name), calls, `error=${error}:when=1+5`);
    return async () =>
      must((await end()) > 0, `no fault was injected: the ${name} process did not call ${calls}`);
  };
}

function fillVolume(steps_mib: readonly number[]): Begin {
  return async ({ node }) => {
    const filler = join(volumeRoot(node.directory), 'filler');
    let length = 0;
    for (const free_mib of steps_mib) {
      await pause(FILL_STEP_MS);
      const { bavail, bsize } = await statfs(node.directory);
      length += Math.max(bsize, bavail * bsize - free_mib * 2 ** 20);
      await runToEnd(['fallocate', '--length', `${length}`, filler]);
    }
    // On ext4, an allocation that fails retains the blocks that it got, including those reserved for root.
    const { blocks, bsize } = await statfs(node.directory);
    const { stderr } = await runToEnd(['fallocate', '--length', `${blocks * bsize}`, filler], {
      env: { LC_ALL: 'C' },
    });
    must(stderr.includes('No space'), `cannot fill the volume of ${node.address}: ${stderr}`);
    return () => rm(filler);
  };
}

function onBothRoles(name: string, begin: Begin, is_fatal = true): Fault[] {
  return (['primary', 'follower'] as const).map((role) => ({
    name: `a ${role} ${name}`,
    role,
    is_fatal,
    begin,
  }));
}

/** Adapts the faults of `test/system/faults/partial` that this machine can inject. */
function adapt(faults: Readonly<Record<string, PartialFault>>): [name: string, begin: Begin][] {
  return Object.entries(faults)
    .filter(([, { needs_cgroups }]) => HAS_CGROUPS || !needs_cgroups)
    .map(([name, { begin }]) => [
      name,
      ({ node }, { all, network }) => begin({ node, network, host: all.nodes.indexOf(node) }),
    ]);
}

const HALF_WORKING_MACHINES = adapt(PARTIAL_FAULTS).flatMap(([name, begin]) =>
  onBothRoles(name, begin, FATAL_PARTIAL_FAULTS.includes(name)),
);

const BRIEF_STALLS = adapt(BRIEF_FAULTS).map(([name, begin]): Fault => ({
  name: `a primary briefly ${name}`,
  role: 'primary',
  is_fatal: false,
  is_brief: true,
  begin,
}));

const OPERATOR_MISTAKES = Object.entries({
  'leaves a shell open': forgetShell,
  'runs a cron job': runCronJob,
  'deletes the files': deleteFiles,
}).map(([name, begin]): Fault => ({
  name: `the operator ${name} on the next primary`,
  role: 'follower',
  is_fatal: false,
  begin,
}));

const SWITCHOVER: Fault = {
  name: 'a switchover',
  role: 'primary',
  is_fatal: false,
  begin: (machine, deployment) => deployment.command(machine, 'move-program', '--ask', machine.node.name),
};

const ROLLING_RESTART: Fault = {
  name: 'a rolling restart',
  role: 'primary',
  is_fatal: true,
  begin: (_, deployment) => deployment.rollingRestart(),
};

const FAULTS: readonly Fault[] = [
  ...HALF_WORKING_MACHINES,
  ...BRIEF_STALLS,
  ...OPERATOR_MISTAKES,
  ...onBothRoles('is killed', kill('node')),
  ...onBothRoles('loses its replica process', kill('replica')),
  ...onBothRoles('has a volume that fills gradually', fillVolume(FILL_STEPS_MIB)),
  ...onBothRoles('has a volume that fills at once', fillVolume([])),
  ...onBothRoles('has failing journal flushes', failCalls('node', 'fdatasync,fsync', 'EIO')),
  ...onBothRoles(
    'has failing writes in its replica process',
    failCalls('replica', 'pwrite64,pwritev', 'ENOSPC'),
  ),
  ...onBothRoles('has failing reads in its replica process', failCalls('replica', 'pread64', 'EIO')),
  { name: 'the program is killed', role: 'primary', is_fatal: false, begin: kill('program') },
  // Planned operations are more common than any fault.
  ...Array.from({ length: 3 }, () => [SWITCHOVER, ROLLING_RESTART]).flat(),
];

/** The faults of each phase. A restart hides a leak, so the faults that cause one have the first phase. */
export function faultGroups(pattern = ''): Fault[][] {
  const selected = FAULTS.filter(({ name }) => new RegExp(pattern).test(name));
  const groups = [selected.filter(({ is_fatal }) => is_fatal), selected.filter(({ is_fatal }) => !is_fatal)];
  return groups.filter((group) => group.length > 0);
}
