/** A volume and resource limits for one node. Both need root, and the limits need version 1 of cgroups. */
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { allProcesses, linkTarget } from '../../../../src/process/processes.js';
import type { TestNode } from '../../../support/cluster.js';
import { eventually } from '../../../support/process.js';

const CGROUPS = '/sys/fs/cgroup';
const CONTROLLERS = ['blkio', 'cpu', 'memory'] as const;

export const HAS_CGROUPS =
  process.getuid?.() === 0 && CONTROLLERS.every((name) => existsSync(join(CGROUPS, name, 'tasks')));

export function run(file: string, ...words: string[]): string {
  return execFileSync(file, words, { encoding: 'utf8', timeout: 60_000 }).trim();
}

/**
 * The mount point of the volume whose first directory is `directory`. It is outside the program's working directory,
 * where the primary would report the volume's image as unreplicated data.
 */
export function volumeRoot(directory: string): string {
  return `${dirname(directory)}-${basename(directory)}-volume`;
}

/** Moves the directories to a new file system in a sparse file. Returns a function that unmounts it. */
export function moveToOwnVolume(directories: readonly string[], size_mib = 1024): () => void {
  const root = volumeRoot(directories[0]!);
  mkdirSync(root);
  run('mkfs.ext4', '-q', '-E', 'lazy_journal_init=1', `${root}.img`, `${size_mib}m`);
  run('mount', '-o', 'loop,noinit_itable', `${root}.img`, root);
  for (const [i, directory] of directories.entries()) {
    run('cp', '-a', directory, join(root, `${i}`));
    run('mount', '--bind', join(root, `${i}`), directory);
  }
  return () => run('umount', '--lazy', ...directories, root);
}

/** The `MAJOR:MINOR` of a node's volume. */
export function deviceOf(node: TestNode): string {
  return run('mountpoint', '--fs-devno', node.directory);
}

/** All processes in the node's network namespace. */
export function processesOf(node: TestNode): number[] {
  const namespaceOf = (pid: number): string => linkTarget(`/proc/${pid}/ns/net`);
  const own = namespaceOf(node.process.pid);
  return allProcesses().filter((pid) => namespaceOf(pid) === own);
}

function moveTo(cgroup: string, pid: number | string): void {
  try {
    writeFileSync(join(cgroup, 'cgroup.procs'), `${pid}`);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error;
  }
}

/**
 * Moves a node's processes into a new cgroup below the current one. Each setting has its value during the fault and
 * afterwards. Returns a function that ends the fault.
 */
export function limit(
  node: TestNode,
  controller: (typeof CONTROLLERS)[number],
  settings: Record<string, [during: string, after: string]>,
): () => Promise<void> {
  const [, current = ''] = new RegExp(`[:,]${controller}(?:,\\w+)*:(.*)`).exec(
    readFileSync('/proc/self/cgroup', 'utf8'),
  )!;
  const parent = join(CGROUPS, controller, current);
  const cgroup = join(parent, `paxosd-test-${randomBytes(6).toString('hex')}`);
  const apply = (which: 0 | 1): void => {
    for (const [name, values] of Object.entries(settings)) {
      writeFileSync(join(cgroup, `${controller}.${name}`), values[which]);
    }
  };
  mkdirSync(cgroup);
  apply(0);
  for (const pid of processesOf(node)) moveTo(cgroup, pid);
  return async () => {
    apply(1);
    await eventually('an empty cgroup', () => {
      const pids = readFileSync(join(cgroup, 'cgroup.procs'), 'utf8').split('\n').filter(Boolean);
      for (const pid of pids) moveTo(parent, pid);
      return pids.length === 0 || undefined;
    });
    rmdirSync(cgroup);
  };
}
