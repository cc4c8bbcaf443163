import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { credentialsFile } from '../src/keys/credentials-file.js';
import { newKeyLine } from '../src/keys/cluster-key.js';
import { Credentials } from '../src/keys/credentials.js';
import { parseKeyring } from '../src/keys/keyring.js';

/** A cluster key and client credentials for it. */
export interface BenchKey {
  /** For `--key`. */
  readonly file: string;
  readonly client_file: string;
  readonly credentials: Credentials;
}

export async function makeKey(folder: string): Promise<BenchKey> {
  const [file, client_file] = [join(folder, 'cluster.key'), join(folder, 'bench.client')];
  const line = newKeyLine();
  const text = credentialsFile(parseKeyring(line, file), { name: 'bench', role: 'operate', ends_s: 0 });
  await writeFile(file, line, { mode: 0o600 });
  await writeFile(client_file, text, { mode: 0o600 });
  return { file, client_file, credentials: new Credentials(text, client_file) };
}
