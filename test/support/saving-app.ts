/**
 * An application that saves its state, of any size: `node saving-app.js`. `grow BYTES` makes the state so much larger; every other
 * value counts one up, and is answered with the count. In its folder, the file `cant-load` has it die while it loads a state,
 * and `wait-to-load` has it wait there until that file is gone.
 */
import { createHash } from 'node:crypto';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { runApp } from '../../clients/typescript/app.js';

/** How often one that waits for a file to go looks for it. */
const POLL_MS = 10;

/** In front of the filler: the count, and a checksum of all behind it. */
const HEAD_BYTES = 8 + 32;

let count = 0;
let filler: Buffer = Buffer.alloc(0);

/** No two places are alike, so that a file put together wrongly is noticed. */
function grown(bytes: number): Buffer {
  return Buffer.from(Uint32Array.from({ length: Math.ceil(bytes / 4) }, (_, i) => i).buffer);
}

const checksum = (): Buffer => createHash('sha256').update(filler).digest();

function save(path: string): void {
  const head = Buffer.alloc(HEAD_BYTES);
  head.writeDoubleLE(count);
  checksum().copy(head, 8);
  writeFileSync(path, Buffer.concat([head, filler]));
}

async function load(path: string): Promise<void> {
  while (existsSync('wait-to-load')) await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  if (existsSync('cant-load')) process.exit(1);
  const state = readFileSync(path);
  count = state.readDoubleLE();
  filler = state.subarray(HEAD_BYTES);
  if (!checksum().equals(state.subarray(8, HEAD_BYTES))) throw new Error(`${path} isn't what was saved`);
}

function handle(value: string): string {
  const [what, bytes] = value.split(' ');
  if (what === 'grow') filler = grown(Number(bytes));
  else count++;
  return String(count);
}

await runApp(handle, { state: { save, load } });
