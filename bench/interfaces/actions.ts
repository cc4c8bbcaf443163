/** Alarms and outbound calls, from the write that schedules each to its handler, against two plain writes. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join as shellWords } from 'shlex';
import { Client } from '../../clients/typescript/client.js';
import { benchProgram, LOOPBACK } from '../paths.js';
import { BenchError } from '../wait.js';
import { repeating, type Comparison, type Contender } from './comparison.js';
import type { Stage } from './stage.js';
import { MEDIUM, SMALL } from './values.js';

const IN_FLIGHT = 48;
const TIMEOUT_MS = 30_000;

export async function* actions({ context }: Stage): AsyncGenerator<Comparison, void> {
  await using started = new AsyncDisposableStack();
  const service = createServer((request, response) => request.resume().on('end', () => response.end('ok')));
  started.use(service.listen(0, LOOPBACK));
  await once(service, 'listening');
  const url = `http://${LOOPBACK}:${(service.address() as AddressInfo).port}/`;
  const app = shellWords([process.execPath, benchProgram('interfaces/actions-app')]);
  const cluster = await context.freshCluster(3, { runs: () => ['--app', app, '--call', `service=${url}`] });
  started.defer(() => cluster.remove());
  const client = new Client({ servers: cluster.nodes.map(({ name }) => name), credentials: '' });
  started.defer(() => client.close());

  const writeAll = (value: string): Promise<unknown> =>
    Promise.all(Array.from({ length: IN_FLIGHT }, () => client.request(value)));
  let scheduled = 0;
  const scheduling = (action: string): Contender =>
    repeating(async (value) => {
      await writeAll(`${action} ${value}`);
      scheduled += IN_FLIGHT;
      const until_ms = performance.now() + TIMEOUT_MS;
      while (Number((await client.read('')).value) < scheduled) {
        if (performance.now() > until_ms) {
          throw new BenchError(`an ${action} took more than ${TIMEOUT_MS} ms`);
        }
      }
      return IN_FLIGHT;
    });
  const twoWrites = repeating(async (value) => {
    await writeAll(`plain ${value}`);
    await writeAll(`plain ${value}`);
    return IN_FLIGHT;
  });
  for (const action of ['alarm', 'call']) {
    for (const sizes of [SMALL, MEDIUM]) {
      const load = `${action}s, in batches of ${IN_FLIGHT}`;
      yield {
        interface: 'TypeScript SDK',
        load,
        sizes,
        own: scheduling(action),
        references: { 'two writes': twoWrites },
      };
    }
  }
}
