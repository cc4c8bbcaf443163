import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { runDirectory } from './environment.js';
import { runToEnd } from './process.js';

/** Generous for busy machines. */
export const PACK_TIMEOUT_MS = 180_000;

/** The scripts would rebuild `dist` while other tests are using it. */
const PACK_ONCE =
  '[ -e "$0/packed" ] || { npm pack --silent --ignore-scripts --pack-destination "$0" && touch "$0/packed"; }';

/** Returns the path of the release file. Packing takes 10 s, so the workers of a run share it, or else it is in `fallback`. */
export async function packedFile(fallback: string): Promise<string> {
  const directory = runDirectory() ?? fallback;
  const command = ['flock', directory, 'sh', '-c', PACK_ONCE, directory];
  const { code, stderr } = await runToEnd(command, { timeout_ms: PACK_TIMEOUT_MS });
  if (code !== 0) throw new Error(`npm pack failed: ${stderr}`);
  return join(
    directory,
    readdirSync(directory).find((name) => name.endsWith('.tgz'))!,
  );
}
