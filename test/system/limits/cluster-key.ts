import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { newKeyLine } from '../../../src/keys/cluster-key.js';
import { credentialsFile } from '../../../src/keys/credentials-file.js';
import { parseKeyring } from '../../../src/keys/keyring.js';

/** Runs `action` with the variables that give all test nodes a key and all test clients a token (`testToken`). */
export async function withClusterKey<Result>(
  directory: string,
  action: () => Promise<Result>,
): Promise<Result> {
  const line = newKeyLine();
  const client = credentialsFile(parseKeyring(line, 'a new key'), {
    name: 'tests',
    role: 'operate',
    ends_s: 0,
  });
  const files = { PAXOSD_KEY_FILE: `${line}\n`, PAXOSD_CLIENT: client };
  const before = { ...process.env };
  for (const [variable, text] of Object.entries(files)) {
    const path = join(directory, variable);
    writeFileSync(path, text, { mode: 0o600 });
    process.env[variable] = path;
  }
  try {
    return await action();
  } finally {
    for (const variable of Object.keys(files)) {
      if (before[variable] === undefined) Reflect.deleteProperty(process.env, variable);
      else process.env[variable] = before[variable];
    }
  }
}
