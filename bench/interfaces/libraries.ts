/**
 * The client libraries and the application SDKs.
 *
 * Each program in `clients` takes the leader's address, and reads one turn per line. Its fields are separated by tabs:
 * the requests in flight, the milliseconds, `read` or `write`, a request that is sent once, the request to repeat, and
 * its response. It prints the number of responses and the seconds.
 */
import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { join as shellWords } from 'shlex';
import { encodeKvRequest } from '../../clients/typescript/kv.js';
import { endWithBench } from '../children.js';
import { BenchError } from '../wait.js';
import type { Comparison, Contender } from './comparison.js';
import { TYPESCRIPT, type Command } from './languages.js';
import { runningOf, WATCHES, WATCHES_TEXT, writesAndReads, type Shape, type Stage } from './stage.js';
import { MEDIUM, SMALL } from './values.js';

const LOADS = [
  { in_flight: 48, sizes: SMALL },
  { in_flight: 8, sizes: MEDIUM },
];

function startLoop(
  [program, ...words]: Command,
  address: string,
  started: DisposableStack,
): (shape: Shape) => Contender {
  const child = endWithBench(spawn(program, [...words, address], { stdio: ['pipe', 'pipe', 'inherit'] }));
  started.defer(() => child.kill('SIGKILL'));
  const lines: AsyncIterator<string, undefined> = createInterface({ input: child.stdout })[
    Symbol.asyncIterator
  ]();
  return ({ in_flight, reads }) =>
    async (value, ms) => {
      const put = encodeKvRequest({ op: 'put', key: 'library', value });
      const request = reads ? encodeKvRequest({ op: 'get', key: 'library' }) : put;
      const fields = [
        in_flight,
        Math.round(ms),
        reads ? 'read' : 'write',
        put,
        request,
        JSON.stringify({ ok: true, value }),
      ];
      child.stdin.write(`${fields.join('\t')}\n`);
      const { value: line } = await lines.next();
      if (line === undefined) throw new BenchError(`${shellWords([program, ...words])} has exited`);
      const [responses = 0, seconds = 0] = line.split('\t').map(Number);
      return { responses, seconds };
    };
}

export async function* clients(stage: Stage): AsyncGenerator<Comparison, void> {
  const { plain, keyed, etcd } = stage;
  const address = plain.tcp.leader;
  const ofEtcd = (shape: Shape): Comparison['references'] => ({
    "etcd's Go client": stage.load({ protocol: 'etcd', address: etcd.leader }, shape),
  });
  function* rowsOf(name: string, contender: (shape: Shape) => Contender): Generator<Comparison, void> {
    for (const { in_flight, sizes } of LOADS) {
      for (const [load, shape] of writesAndReads(1, in_flight)) {
        const references = { TCP: stage.load({ protocol: 'paxosd', address }, shape), ...ofEtcd(shape) };
        yield { interface: name, load, sizes, own: contender(shape), references };
      }
    }
  }
  for (const [language, { closed_loop }] of Object.entries(await stage.languages())) {
    using started = new DisposableStack();
    if (closed_loop !== undefined) yield* rowsOf(language, startLoop(closed_loop, address, started));
  }
  const protocol = 'paxosd-library';
  yield* rowsOf('Go', (shape) => stage.load({ protocol, address }, shape));
  const { credentials } = keyed;
  yield* rowsOf('Go, with a key', (shape) =>
    stage.load({ protocol, address: keyed.tcp.leader, credentials }, shape),
  );
  const own = stage.load({ protocol, address }, WATCHES);
  yield { interface: 'Go', load: WATCHES_TEXT, sizes: SMALL, own, references: ofEtcd(WATCHES) };
}

/** Each key-value application runs on a single node, so that it has a large share of the work. */
export async function* sdks(stage: Stage): AsyncGenerator<Comparison, void> {
  const start = async (
    kvapp: Command,
    started: AsyncDisposableStack,
  ): Promise<(shape: Shape) => Contender> => {
    const cluster = await stage.context.freshCluster(1, { runs: () => ['--app', shellWords([...kvapp])] });
    started.defer(() => cluster.remove());
    const { tcp } = await runningOf(cluster);
    return (shape) => stage.load({ protocol: 'paxosd', address: tcp.leader }, shape);
  };
  await using shared = new AsyncDisposableStack();
  const reference = await start(TYPESCRIPT.kvapp, shared);
  for (const [language, { kvapp }] of Object.entries(await stage.languages())) {
    if (kvapp === TYPESCRIPT.kvapp) continue;
    await using started = new AsyncDisposableStack();
    const contender = await start(kvapp, started);
    // The shell reads byte by byte.
    for (const { in_flight, sizes } of language === 'Shell' ? LOADS.slice(0, 1) : LOADS) {
      const shape = { clients: 1, in_flight, reads: false };
      const references = { TypeScript: reference(shape) };
      yield {
        interface: `${language} SDK`,
        load: `write, 1 × ${in_flight}`,
        sizes,
        own: contender(shape),
        references,
      };
    }
  }
}
