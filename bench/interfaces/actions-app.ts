/**
 * The application of the `actions` group. A value that starts with `alarm` or `call` schedules that action. A read
 * returns the number of completed actions.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { runApp } from '../../clients/typescript/app.js';
import type { TimedRequest } from '../../clients/typescript/requests.js';

let completed = 0;

function handle(value: string, request: TimedRequest): string {
  // Equal values would be one action.
  const distinct = `${request.entry} ${value}`;
  if (value.startsWith('alarm')) request.later(distinct, request.time_ms);
  else if (value.startsWith('call')) request.call('service', distinct);
  return 'ok';
}

await runApp(handle, {
  later: () => completed++,
  read: () => String(completed),
  state: {
    save: (path) => writeFileSync(path, String(completed)),
    load: (path) => {
      completed = Number(readFileSync(path, 'utf8'));
    },
  },
});
