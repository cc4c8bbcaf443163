/**
 * The application of the table: `node app.js`. Its state is the number of writes, which a read returns.
 *
 * - `alarms FIRST COUNT` and `calls FIRST COUNT` request actions whose values are consecutive numbers.
 * - `respond LENGTH` returns that many characters.
 * - `alarm-of LENGTH` sets an alarm whose value has that many characters.
 * - Any other write returns `ok`.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { runApp, type TimedRequest } from '../../../clients/typescript/index.js';

const DAY_MS = 86_400_000;

/** All values have this length, so the number of actions determines their size. */
const VALUE_DIGITS = 7;

let writes = 0;

function execute(value: string, request: TimedRequest): string {
  const [word, first = '', count = ''] = value.split(' ', 3);
  const at_ms = request.time_ms + DAY_MS;
  if (word === 'respond') return 'x'.repeat(Number(first));
  if (word === 'alarm-of') request.later('x'.repeat(Number(first)), at_ms);
  if (word !== 'alarms' && word !== 'calls') return 'ok';
  for (let i = 0; i < Number(count); i++) {
    const action = String(Number(first) + i).padStart(VALUE_DIGITS, '0');
    if (word === 'alarms') request.later(action, at_ms);
    else request.call('c', action);
  }
  return 'ok';
}

function handle(value: string, request: TimedRequest): string {
  writes++;
  try {
    return execute(value, request);
  } catch (error) {
    return `refused: ${(error as Error).message}`;
  }
}

await runApp(handle, {
  later: () => undefined,
  read: () => String(writes),
  state: {
    save: (path) => writeFileSync(path, String(writes)),
    load: (path) => {
      writes = Number(readFileSync(path, 'utf8'));
    },
  },
});
