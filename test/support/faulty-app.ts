/**
 * A counter whose steps can be made slow or fatal: `node faulty-app.js DIRECTORY`. The file `DIRECTORY/STEP` has
 * `hang`, `kill` or a delay in milliseconds. The steps are `connect`, `load`, `write`, `read` and `save`.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { runApp } from '../../clients/typescript/app.js';

const blocker = new Int32Array(new SharedArrayBuffer(4));

function perform(step: string): void {
  const file = join(process.argv[2] ?? '', step);
  if (!existsSync(file)) return;
  const fault = readFileSync(file, 'utf8');
  // The kernel ends a process without memory in the same way.
  if (fault === 'kill') process.kill(process.pid, 'SIGKILL');
  else Atomics.wait(blocker, 0, 0, fault === 'hang' ? Infinity : Number(fault));
}

let count = 0;

perform('connect');
await runApp(
  () => {
    perform('write');
    count++;
    return String(count);
  },
  {
    read: () => {
      perform('read');
      return String(count);
    },
    state: {
      save: (path) => {
        perform('save');
        writeFileSync(path, String(count));
      },
      load: (path) => {
        perform('load');
        count = Number(readFileSync(path, 'utf8'));
      },
    },
  },
);
