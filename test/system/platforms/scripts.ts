/** The parts of a guest's script that several suites use. */

export type GuestFileSystem = 'ext4' | 'xfs' | 'btrfs';

export const MOUNT = 'mount /dev/vdc /data && export TMPDIR=/data';

export function format(file_system: GuestFileSystem): string {
  return `mkfs.${file_system} -q /dev/vdc && ${MOUNT}`;
}

/** Runs a step of guest/cluster.ts. */
export function cluster(step: string, paxosd = 'node /project/dist/src/cli/paxosd.js'): string {
  return `node dist/test/system/platforms/guest/cluster.js ${step} ${paxosd}`;
}

/** Runs the capture test on the file system of /data. */
export function capture(args: string): string {
  return `node dist/test/runner/seeded.js capture ${args}`;
}

/** Prints the summary in a script's output, so that a run records how much it has checked. */
export function report(output: string, summary: RegExp): void {
  const line = summary.exec(output)?.[0];
  if (line === undefined) throw new Error(`the output has no line like ${summary}:\n${output}`);
  console.log(`      ${line}`);
}

export const CAPTURE_SUMMARY = /\d+ passed, 0 failed, \d+ responses checked/;
export const FAILOVER_SUMMARY = /\d+ uploads survived the failover/;
