import { join } from 'node:path';
import { ownCredentials, type Credentials } from '../src/keys/credentials.js';
import { makeKeyFile } from '../src/keys/key-file.js';

/** A cluster key, and the credentials with which the benchmark reads the nodes' status. */
export interface BenchKey {
  readonly path: string;
  readonly credentials: Credentials;
}

export async function makeKey(directory: string): Promise<BenchKey> {
  const path = join(directory, 'cluster.key');
  return { path, credentials: ownCredentials(await makeKeyFile(path)) };
}
