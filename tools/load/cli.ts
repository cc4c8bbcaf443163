import { isatty } from 'node:tty';
import type { Command } from 'commander';
import { MAX_REQUESTS_PER_CLIENT } from '../../src/core/types/limits.js';
import { formatAddress, type Address } from '../../src/index.js';
import { readCredentials, type Credentials } from '../../src/keys/credentials.js';
import { standardError } from '../../src/common/output.js';
import { Exit } from '../../src/cli/terminal/failure.js';
import { maxValueBytes } from './lines.js';
import type { Load } from './load.js';
import type { LoadPlan, LoadResult } from './plan.js';
import { print } from '../../src/cli/terminal/print.js';
import { addAs, type AsFlag } from '../../src/cli/arguments/as.js';
import { targetOf, wholeNumber } from '../../src/cli/arguments/values.js';

interface BenchFlags extends AsFlag {
  readonly clients: number;
  readonly inFlight: number;
  readonly valueBytes: number;
  readonly seconds: number;
  readonly reads?: true;
  readonly json?: true;
}

const EXAMPLES = `
Examples:
  paxosd bench 7001 7002 7003                              a bare port refers to 127.0.0.1
  paxosd bench 10.0.0.1:7000 --clients 100 --seconds 30    any node redirects to the leader
  paxosd bench 7001 --clients 10 --in-flight 50 --json
  paxosd bench 7001 --clients 100 --reads                  measure read-only requests

Each request is a put for the key-value application (kvapp), with keys "bench-0", "bench-1" and so on. The requests
remain in the log, so do not benchmark a cluster whose application must not receive them. A cluster without an
application can also be measured.
Exit codes: 0 success, 1 no request succeeded or the cluster is unreachable.`;

/** More clients would evict each other from the cluster's session table. */
const MAX_CLIENTS = 4000;
const MAX_SECONDS = 86_400;

/** Responses during warm-up (connection setup, JIT compilation) are not measured. */
const WARM_UP_MS = 1_000;

const PROGRESS_INTERVAL_MS = 1_000;

const MAX_VALUE_BYTES = maxValueBytes(`bench-${MAX_CLIENTS}`);

/** `paxosd bench`: measures throughput and latency. */
export function addBench(program: Command): void {
  const command = program
    .command('bench')
    .summary('measure throughput and latency')
    .description('Send key-value requests to a running cluster and report throughput and latency.')
    .argument('<host:port...>', 'client addresses or local ports', targetOf('bench'))
    .option(
      '--clients <n>',
      'number of connections, each with its own session',
      wholeNumber(1, MAX_CLIENTS),
      10,
    )
    .option('--in-flight <n>', 'concurrent requests per client', wholeNumber(1, MAX_REQUESTS_PER_CLIENT), 1)
    .option('--value-bytes <n>', 'size of each value', wholeNumber(1, MAX_VALUE_BYTES), 64)
    .option(
      '--seconds <n>',
      'duration of the measurement, after one second of warm-up',
      wholeNumber(1, MAX_SECONDS),
      10,
    )
    .option('--reads', 'send gets instead of puts, after one initial put per client')
    .option('--json', 'print the result as JSON')
    .addHelpText('after', EXAMPLES);
  addAs(command).action(async (servers: readonly Address[], flags: BenchFlags) => {
    process.exitCode = await bench(servers, flags);
  });
}

async function bench(servers: readonly Address[], flags: BenchFlags): Promise<Exit> {
  const plan: LoadPlan = {
    servers,
    clients: flags.clients,
    in_flight: flags.inFlight,
    value_bytes: flags.valueBytes,
    warm_up_ms: WARM_UP_MS,
    measure_ms: flags.seconds * 1000,
    ...(flags.reads && { reads: true }),
  };
  const credentials = await readCredentials(flags.as);
  if (flags.reads) await putAll(plan, credentials);
  const load = await newLoad(plan, credentials);
  const stopProgress = isatty(2) ? showProgress(load) : undefined;
  try {
    const result = await load.run();
    print(flags.json ? asJson(plan, result) : asText(plan, result));
    return result.answered > 0 ? Exit.Ok : Exit.Failed;
  } finally {
    stopProgress?.();
  }
}

async function newLoad(plan: LoadPlan, credentials: Credentials | undefined): Promise<Load> {
  const tool = await import('#tools/load/load.js');
  return new tool.Load(plan, credentials);
}

/** Writes each key that the benchmark will read. */
async function putAll(plan: LoadPlan, credentials: Credentials | undefined): Promise<void> {
  const once = { requests: plan.clients, in_flight: 1, warm_up_ms: 0, measure_ms: Infinity };
  await (await newLoad({ ...plan, ...once, reads: false }, credentials)).run();
}

/** Redraws a progress line periodically. Returns a function that stops and clears it. */
function showProgress(load: Load): () => void {
  let before = load.sample();
  const timer = setInterval(() => {
    const now = load.sample();
    const rate = ((now.answered - before.answered) * 1000) / (now.at_ms - before.at_ms);
    before = now;
    standardError.write(
      `\r${Math.round(rate)} responses/s, ${now.answered} total, ${now.refused} refused\x1b[K`,
    );
  }, PROGRESS_INTERVAL_MS);
  return () => {
    clearInterval(timer);
    standardError.write('\r\x1b[K');
  };
}

function asJson({ servers, ...plan }: LoadPlan, result: LoadResult): string {
  return `${JSON.stringify({ servers: servers.map(formatAddress), ...plan, ...result }, undefined, 2)}\n`;
}

function asText(plan: LoadPlan, result: LoadResult): string {
  const { latency, totals } = result;
  const ms = (us: number): string => `${(us / 1000).toFixed(2)} ms`;
  const quantiles = [
    ['p50', latency.p50_us],
    ['p90', latency.p90_us],
    ['p99', latency.p99_us],
    ['max', latency.max_us],
  ] as const;
  const problems = [...Object.entries(result.refused), ...Object.entries(result.notes)];
  const unanswered = totals.unanswered > 0 ? [`unanswered ${totals.unanswered}`] : [];
  return [
    `${plan.clients} clients × ${plan.in_flight} in flight, ${plan.reads === true ? 'reads of ' : ''}values of ${plan.value_bytes} bytes, ${result.seconds.toFixed(0)} s`,
    `answers   ${result.answered} (${Math.round(result.per_second)}/s)`,
    `latency   ${quantiles.map(([name, us]) => `${name} ${ms(us)}`).join('  ')}`,
    ...problems.map(([name, count]) => `${name} ${count}`),
    ...unanswered,
    '',
  ].join('\n');
}
