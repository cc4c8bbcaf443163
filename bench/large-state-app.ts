/**
 * The application of the `backup-memory` measurement. Its snapshot has the size in megabytes that its argument
 * gives. The file is sparse, with random bytes in every megabyte, so that no two chunks are equal.
 */
import { randomBytes } from 'node:crypto';
import { open } from 'node:fs/promises';
import { runApp } from '../clients/typescript/app.js';

const MB = 1e6;
const RANDOM_BYTES = 32_000;

async function save(path: string): Promise<void> {
  const file = await open(path, 'w');
  for (let mb = 1; mb <= Number(process.argv[2]); mb++) {
    await file.write(randomBytes(RANDOM_BYTES), 0, RANDOM_BYTES, mb * MB - RANDOM_BYTES);
  }
  await file.close();
}

await runApp(() => 'done', { state: { save, load: () => undefined } });
