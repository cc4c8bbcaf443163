/**
 * An application that pays for orders through an external service: `node orders-app.js`. A value is an order; the
 * response to it, or to a read, is its state. `NAME:TEXT` uses the call NAME instead of `pay`, and `NAME+MS:TEXT` adds
 * a deadline. `node orders-app.js free` is an earlier version that makes no calls.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { runApp } from '../../clients/typescript/app.js';

const orders = new Map<string, string>();
const is_free = process.argv[2] === 'free';
/** `traced` breaks determinism: the value of each call contains the process id. */
const trace = process.argv[2] === 'traced' ? ` trace ${process.pid}` : '';

await runApp(
  (order, request) => {
    if (is_free) orders.set(order, 'sent');
    if (!orders.has(order)) {
      orders.set(order, 'being paid');
      const [, name = 'pay', ms] = /^(\w+)(?:\+(\d+))?:/.exec(order) ?? [];
      request.call(name, order + trace, ms === undefined ? undefined : request.time_ms + Number(ms));
    }
    return orders.get(order) ?? '';
  },
  {
    later: (order, { outcome, answer }) => orders.set(order, `${outcome} ${answer}`.trim()),
    read: (order) => orders.get(order) ?? 'no such order',
    state: {
      save: (path) => writeFileSync(path, JSON.stringify([...orders])),
      load: (path) => {
        for (const [order, how] of JSON.parse(readFileSync(path, 'utf8')) as [string, string][]) {
          orders.set(order, how);
        }
      },
    },
  },
);
