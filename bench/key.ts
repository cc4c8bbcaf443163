import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { credentialsFile } from '../src/keys/credentials-file.js';
import { ownCredentials, type Credentials } from '../src/keys/credentials.js';
import { makeKeyFile } from '../src/keys/key-file.js';

/** A cluster key, and the credentials with which the benchmark reads the nodes' status. */
export interface BenchKey {
  readonly path: string;
  readonly credentials: Credentials;
  /** A credentials file for `--as`, with the role `operate`. */
  readonly operator_path: string;
}

export async function makeKey(directory: string): Promise<BenchKey> {
  const path = join(directory, 'cluster.key');
  const operator_path = join(directory, 'operator.client');
  const keyring = await makeKeyFile(path);
  await writeFile(operator_path, credentialsFile(keyring, { name: 'bench', role: 'operate', ends_s: 0 }), {
    mode: 0o600,
  });
  return { path, credentials: ownCredentials(keyring), operator_path };
}
