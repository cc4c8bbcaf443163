/**
 * An application with a state of any size: `node saving-app.js`. `grow BYTES` sets the size of the filler; any other
 * value increments a counter and returns it. If its working directory contains `cant-load`, it exits while loading a
 * snapshot. While `wait-to-load` exists, loading blocks.
 */
import { createHash } from 'node:crypto';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { runApp } from '../../clients/typescript/app.js';

const POLL_MS = 10;

/** The header: the counter and the checksum of the filler. */
const HEAD_BYTES = 8 + 32;

let count = 0;
let filler: Buffer = Buffer.alloc(0);

/** Every word is distinct, so that an incorrectly reassembled file is detected. */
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
  if (!checksum().equals(state.subarray(8, HEAD_BYTES))) {
    throw new Error(`${path} does not match its checksum`);
  }
}

function handle(value: string): string {
  const [command, bytes] = value.split(' ');
  if (command === 'grow') filler = grown(Number(bytes));
  else count++;
  return String(count);
}

await runApp(handle, { state: { save, load } });
