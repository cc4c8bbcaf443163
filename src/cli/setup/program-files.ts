/**
 * Compares the program's own files between the machines. A replica never runs the program, so a missing
 * environment file or a package's default configuration would otherwise show only at a failover.
 */
import { createHash } from 'node:crypto';
import { createReadStream, statSync } from 'node:fs';
import { pipeline } from 'node:stream/promises';
import { unlessInaccessible } from '../../common/path-errors.js';

/** The SHA-256 of each file, by its path. */
export type Digests = Readonly<Record<string, string>>;

/** Omits the files that do not exist. */
export async function digestsOf(paths: readonly string[]): Promise<Digests> {
  const digests: Record<string, string> = {};
  for (const path of paths.filter((one) => unlessInaccessible(() => statSync(one).isFile(), false))) {
    const hash = createHash('sha256');
    await pipeline(createReadStream(path), hash);
    digests[path] = hash.digest('hex');
  }
  return digests;
}

/** A difference may be intended, as with another architecture, so `--accept-different-files` overrides this. */
export async function differenceObstacle(expected: Digests): Promise<string | undefined> {
  const paths = Object.keys(expected);
  const own = await digestsOf(paths);
  const findings = paths
    .filter((path) => own[path] !== expected[path])
    .map((path) => `${path} ${own[path] === undefined ? 'is missing' : 'has other contents'}`);
  if (findings.length === 0) return undefined;
  return (
    `The program's files differ from those of the exporting machine: ${findings.join(', ')}. After a failover, the ` +
    'program may run with other settings, or on other data. Copy those files first, or add --accept-different-files.'
  );
}
