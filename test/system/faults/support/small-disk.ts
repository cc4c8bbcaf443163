import { spawnSync } from 'node:child_process';
import type { Cluster, TestNode } from '../../../support/cluster.js';
import { runToEnd } from '../../../support/process.js';

/** Longer than any test. The disk of a crashed test is removed after this time. */
const MAX_LIFETIME_S = 7_200;

/** The reason why file systems cannot be mounted, for test titles; undefined if they can. */
export function whyNoMounts(): string | undefined {
  const tried = spawnSync('unshare', ['--mount', 'mount', '-t', 'tmpfs', 'none', '/tmp']);
  return tried.status === 0 ? undefined : 'no permission to mount';
}

/** A small file system mounted over a directory, visible only to processes started under `prefix`. */
export interface SmallDisk {
  /** The command prefix that starts a node on this disk. */
  readonly prefix: readonly string[];
  /** Changes the size or mode with `mount -o remount`. */
  remount(options: string): Promise<void>;
}

/** Moves the directory of a node or its program to a small tmpfs, which exists until the cluster is released. */
export async function moveToSmallDisk(
  all: Cluster,
  { directory }: Pick<TestNode, 'directory'>,
  size_kib: number,
): Promise<SmallDisk> {
  const aside = `${directory}.aside`;
  const script =
    'mkdir "$2" && mount -t tmpfs -o "size=$3k" none "$2" && cp -a "$1/." "$2" && ' +
    'mount --bind "$2" "$1" && echo mounted && exec sleep "$4"';
  const words = ['-c', script, 'sh', directory, aside, String(size_kib), String(MAX_LIFETIME_S)];
  // A private mount namespace leaves no mount behind, however the process exits.
  const mounter = all.run('small disk', ['unshare', '--mount', 'sh', ...words]);
  await mounter.until('the small disk', () => (mounter.stdout.includes('mounted') ? true : undefined));
  const prefix = ['nsenter', '--mount', '--target', String(mounter.pid)];
  return {
    prefix,
    remount: async (options) => {
      const command = [...prefix, 'mount', '-o', `remount,${options}`, aside];
      const { code, stderr } = await runToEnd(command);
      if (code !== 0) throw new Error(`remount of ${aside}: ${stderr}`);
    },
  };
}
