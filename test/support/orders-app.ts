/**
 * An application that has its orders paid by an outside service: `node orders-app.js`. An order is a text; the answer to it, and to a read,
 * says how it is with the order. `NAME:TEXT` has it done by another name than `pay`, and `NAME+MS:TEXT` within so many milliseconds.
 * `node orders-app.js free` is its first version, which takes no money.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { runApp } from '../../clients/typescript/app.js';

const orders = new Map<string, string>();
const isFree = process.argv[2] === 'free';
/** `traced` breaks determinism: the value of each call contains the process id. */
const trace = process.argv[2] === 'traced' ? ` trace ${process.pid}` : '';

await runApp(
  (order, request) => {
    if (isFree) orders.set(order, 'sent');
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
        for (const [order, how] of JSON.parse(readFileSync(path, 'utf8')) as [string, string][])
          orders.set(order, how);
      },
    },
  },
);
