import { spawnSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import type { TestNode } from '../../../support/cluster.js';
import { firstGroup } from '../../../support/patterns.js';

/** Whether strace is installed and permitted. */
export const STRACE = spawnSync('strace', ['-qq', '-o', '/dev/null', 'true']).status === 0;

/** The resident memory of a node. */
export function residentBytes(node: TestNode): number {
  const text = readFileSync(`/proc/${node.process.pid}/status`, 'utf8');
  return Number(firstGroup(/VmRSS:\s+(\d+) kB/, text)) * 1024;
}

/** The number of open file descriptors of a node. */
export function descriptors(node: TestNode): number {
  return readdirSync(`/proc/${node.process.pid}/fd`).length;
}
