import { closeSync, openSync, readFileSync, writeFileSync, writeSync } from 'node:fs';
import { Command, InvalidArgumentError } from 'commander';
import { StepRecorder } from '../../../tools/replay/step-recorder.js';
import { RecordingWriter } from '../../../src/recording/text.js';
import { serveLaboratory } from '../../../src/server/http/laboratory.js';
import { VERSION } from '../../../src/cluster/common/version.js';
import { commit } from './commit.js';
import { generatePlan } from './generate-plan.js';
import { Counters, SOMETIMES, unseen } from './report/counters.js';
import { shrink } from './shrink.js';
import { simulate, type RunResult } from './simulation.js';
import type { Plan } from './world/plan.js';
import { generateAttachmentsPlan } from './generate-attachments.js';
import { generatePairPlan } from './generate-pair.js';

function parseInteger(text: string): number {
  const n = Number(text);
  if (!Number.isSafeInteger(n) || n < 0) throw new InvalidArgumentError('expected a non-negative integer');
  return n;
}

interface Options {
  readonly seed?: number;
  readonly seeds?: number;
  readonly first: number;
  readonly pair?: boolean;
  readonly attachments?: boolean;
  readonly trace?: boolean;
  readonly bail?: boolean;
  readonly plan?: string;
  readonly store?: string;
  readonly record?: string;
  readonly shrink: boolean;
  readonly open?: boolean;
}

/** Seeds with a slower election are reported. They fail only at LIVENESS_LIMIT_MS. */
const SLOW_HEALING_MS = 5_000;

/** Trace lines printed for a failing run. */
const SHOWN_LINES = 80;

function printLine(line: string): void {
  process.stdout.write(`${line}\n`);
}

async function runOne(plan: Plan, options: Options): Promise<RunResult> {
  const print = options.trace === true ? printLine : undefined;
  const result =
    options.record === undefined
      ? await simulate(plan, print)
      : await recordInto(options.record, plan, print);
  const shown = result.failure === undefined ? plan : await explain(result, options);
  if (options.open === true) await open(shown);
  return result;
}

/** Runs a plan and writes a recording that "paxosd replay" can read. */
async function record(
  plan: Plan,
  write: (line: string) => void,
  print?: typeof printLine,
): Promise<RunResult> {
  const writer = new RecordingWriter(write);
  const why = `seed ${plan.seed} of the simulator`;
  writer.begin({ release: VERSION, made: new Date().toISOString(), why, is_redacted: false });
  const result = await simulate(plan, print, new StepRecorder(writer));
  writer.end();
  return result;
}

async function recordInto(path: string, plan: Plan, print?: typeof printLine): Promise<RunResult> {
  const file = openSync(path, 'w');
  try {
    return await record(plan, (line) => writeSync(file, line), print);
  } finally {
    closeSync(file);
  }
}

/** Runs a plan again and serves its recording in the laboratory until the process is interrupted. */
async function open(plan: Plan): Promise<void> {
  const lines: string[] = [];
  const { failure } = await record(plan, (line) => lines.push(line));
  const at = failure === undefined ? undefined : 'end';
  const { url, close } = await serveLaboratory({ address: '127.0.0.1', port: '0' }, lines.join(''), at);
  printLine(`the recording is in the laboratory at ${url} (stop with Ctrl-C)`);
  await new Promise<unknown>((resolve) => process.once('SIGINT', resolve).once('SIGTERM', resolve));
  await close();
}

/** Shrinks a failing run, prints the end of its trace and stores its plan if requested. Returns that plan. */
async function explain(result: RunResult, options: Options): Promise<Plan> {
  const { seed } = result.plan;
  printLine(`seed ${seed} fails: ${result.failure?.message ?? ''}`);
  const small = options.shrink ? await shrink(result) : { plan: result.plan, result, tries: 0 };
  if (options.trace !== true) for (const line of small.result.trace.slice(-SHOWN_LINES)) printLine(line);
  const { nodes, actions, duration_ms } = small.plan;
  printLine(
    `seed ${seed} after ${small.tries} shrinking attempts: ${nodes} nodes, ${actions.length} actions, ` +
      `${duration_ms.toFixed(0)} ms: ${small.result.failure?.message ?? ''}`,
  );
  if (options.store === undefined) {
    printLine(JSON.stringify(small.plan));
    return small.plan;
  }
  writeFileSync(options.store, `${JSON.stringify(small.plan, undefined, 2)}\n`);
  printLine(`the plan is in ${options.store}`);
  return small.plan;
}

/** The plan from a file, or those of the seeds. */
function* plansOf(options: Options, first: number, count: number): Generator<Plan> {
  if (options.plan !== undefined) yield JSON.parse(readFileSync(options.plan, 'utf8')) as Plan;
  else {
    for (let seed = first; seed < first + count; seed++) {
      if (options.attachments === true) yield generateAttachmentsPlan(seed);
      else yield (options.pair === true ? generatePairPlan : generatePlan)(seed);
    }
  }
}

/** Prints the statistics. Returns the required events that never occurred. */
function report(
  results: readonly RunResult[],
  counters: Counters,
  took_ms: number,
  is_special: boolean,
): string[] {
  const virtual_ms = results.reduce((sum, { virtual_ms: each_ms }) => sum + each_ms, 0);
  const { user, system } = process.cpuUsage();
  const cpu_ms = (user + system) / 1000;
  const events = results.reduce((sum, { events: each }) => sum + each, 0);
  for (const [name, count] of [...counters.counts].sort(([a], [b]) => a.localeCompare(b))) {
    printLine(`  ${String(count).padStart(10)}  ${name}`);
  }
  printLine('sometimes:');
  for (const name of SOMETIMES) printLine(`  ${String(counters.get(name)).padStart(10)}  ${name}`);
  const lacking = is_special ? [] : unseen(counters, results.length);
  for (const name of lacking) printLine(`FAILED never seen: ${name}`);
  printLine(
    `${results.length} seeds, ${(virtual_ms / 3_600_000).toFixed(2)} virtual hours, ${events} events in ` +
      `${(took_ms / 1000).toFixed(1)} s: ${(virtual_ms / took_ms).toFixed(0)} times real time; ` +
      `${(cpu_ms / 1000).toFixed(1)} s of processor time: ${(virtual_ms / cpu_ms).toFixed(0)} times, ` +
      `${((events / cpu_ms) * 1000).toFixed(0)} events/s`,
  );
  return lacking;
}

async function main(options: Options): Promise<void> {
  const first = options.seed ?? options.first;
  const is_one = options.seed !== undefined || options.plan !== undefined;
  const count = is_one ? 1 : (options.seeds ?? 100);
  const heading = count === 1 ? `seed ${first}` : `seeds ${first} to ${first + count - 1}`;
  const version = commit();
  printLine(`${heading} at commit ${version}`);
  const began_ms = performance.now();
  const counters = new Counters();
  const results: RunResult[] = [];
  for (const plan of plansOf(options, first, count)) {
    const result = await runOne(plan, options);
    counters.merge(result.counters);
    if (result.healed_ms > SLOW_HEALING_MS) {
      printLine(`seed ${plan.seed} takes ${result.healed_ms.toFixed(0)} ms to elect a leader`);
    }
    results.push(result);
    if (result.failure && options.bail) break;
    if (count === 1) printLine(`hash ${result.hash}`);
  }
  const lacking = report(
    results,
    counters,
    performance.now() - began_ms,
    (options.pair ?? options.attachments) === true,
  );
  const failed = results.filter(({ failure }) => failure !== undefined);
  for (const { plan, failure } of failed) printLine(`FAILED seed ${plan.seed}: ${failure?.message ?? ''}`);
  printLine(`${heading} at commit ${version}: ${failed.length} failed`);
  process.exitCode = failed.length > 0 || lacking.length > 0 ? 1 : 0;
}

const command = new Command('sim')
  .description('Run the real core in a simulated cluster under seeded faults, and check its invariants.')
  .option('--seeds <n>', 'number of seeds to run', parseInteger)
  .option('--first <seed>', 'first seed', parseInteger, 1)
  .option('--seed <seed>', 'run this seed only', parseInteger)
  .option('--pair', 'simulate two machines with a tiebreaker or a witness')
  .option('--attachments', 'simulate a --keep cluster whose values name attachments')
  .option('--plan <file>', 'run a stored plan')
  .option('--store <file>', 'write the shrunk plan of a failing seed to a file')
  .option('--record <file>', 'write a recording of the last run for "paxosd replay"')
  .option('--no-shrink', 'do not shrink failing plans')
  .option('--bail', 'stop at the first seed that fails')
  .option('--trace', 'print every event')
  .option('--open', 'open the recording of each run in the laboratory');
await main(command.parse().opts<Options>());
