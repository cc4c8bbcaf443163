import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, statfsSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/** XFS needs at least 300 MiB. The image is sparse. */
const IMAGE_MIB = 320;

/** The image has no name once it is mounted, so its space and its loop device are freed with the namespace. */
function onImage(mkfs: string): string {
  return `truncate -s ${IMAGE_MIB}M image && ${mkfs} image && mount -o loop image volume && rm image`;
}

/** Shell commands that mount a new file system on `volume`. */
const MOUNTS = {
  ext4: onImage('mkfs.ext4 -q -b 4096 -I 256'),
  xfs: onImage('mkfs.xfs -q'),
  overlay: `${onImage('mkfs.ext4 -q -b 4096 -I 256')} && mkdir volume/lower volume/upper volume/work && mount -t overlay -o lowerdir=volume/lower,upperdir=volume/upper,workdir=volume/work overlay volume`,
  tmpfs: `mount -t tmpfs -o size=${IMAGE_MIB}m tmpfs volume`,
} as const;

export type FileSystem = keyof typeof MOUNTS;
export const FILE_SYSTEMS = Object.keys(MOUNTS) as FileSystem[];

/** Returns a command that mounts `directory`/volume in a new mount namespace, and runs `command` there. */
export function mounted(
  file_system: FileSystem,
  directory: string,
  command: readonly string[],
): [string, string[]] {
  const script = `(cd "$0" && mkdir volume && ${MOUNTS[file_system]}) && exec "$@"`;
  return ['unshare', ['--mount', 'sh', '-c', script, directory, ...command]];
}

const [EXT4_MAGIC, XFS_MAGIC, TMPFS_MAGIC] = [0xef53, 0x58465342, 0x01021994];

/** Whether the journal tracker applies in TMPDIR. It needs timestamps that tmpfs lacks. */
export function tracksJournals(): boolean {
  return statfsSync(tmpdir()).type !== TMPFS_MAGIC;
}

/**
 * Prefers a private ext4 to that of TMPDIR. There, the `sync -f` of a parallel test write-protects mapped pages, which
 * hides mutants, as the capture's additional checks on tmpfs and overlayfs do.
 */
export function fileSystemForMutants(can_mount: boolean): FileSystem | undefined {
  return can_mount || ![EXT4_MAGIC, XFS_MAGIC].includes(statfsSync(tmpdir()).type) ? 'ext4' : undefined;
}

/** Returns undefined if the file system can be mounted. */
export function whyUnavailable(file_system: FileSystem): string | undefined {
  const { bavail, bsize } = statfsSync(tmpdir());
  if (bavail * bsize < 2 * IMAGE_MIB * 2 ** 20) return 'too little disk space';
  const directory = mkdtempSync(join(tmpdir(), 'paxosd-capture-'));
  try {
    const { status, stderr, error } = spawnSync(...mounted(file_system, directory, ['true']), {
      encoding: 'utf8',
      timeout: 60_000,
    });
    return status === 0 ? undefined : (error?.message ?? stderr.split('\n', 1)[0]);
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}
