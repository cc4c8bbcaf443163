import { Option } from 'commander';
import { closeSync, openSync, readFileSync, writeFileSync, writeSync } from 'node:fs';
import { StepRecorder } from '../../../tools/replay/step-recorder.js';
import { RecordingWriter } from '../../../src/recording/text.js';
import { serveLaboratory } from '../../../src/server/http/laboratory.js';
import { VERSION } from '../../../src/common/version.js';
import { NO_SEEDS, type SeededTest, type SeedRun } from '../../runner/seeded-test.js';
import { generatePlan } from './generate-plan.js';
import { Counters, SOMETIMES, unseen } from './report/counters.js';
import { shrink } from './shrink.js';
import { simulate, type RunResult } from './simulation.js';
import type { Plan } from './world/plan.js';
import { generateAttachmentsPlan } from './generate-attachments.js';
import { generateUpgradePlan } from './generate-upgrades.js';
import { generateKeysPlan } from './generate-keys.js';
import { generateLinksPlan } from './generate-links.js';
import { generatePairPlan } from './generate-pair.js';
import { generateDatabasePlan } from './generate-databases.js';
import { generateAuditPlan } from './generate-audits.js';
import { generateTokenPlan } from './generate-tokens.js';

interface Options {
  readonly pair?: boolean;
  readonly attachments?: boolean;
  readonly upgrades?: boolean;
  readonly databases?: boolean;
  readonly tokens?: boolean;
  readonly audits?: boolean;
  readonly links?: boolean;
  readonly keys?: boolean;
  readonly trace?: boolean;
  readonly plan?: string;
  readonly store?: string;
  readonly record?: string;
  readonly shrink: boolean;
  readonly open?: boolean;
}

/** Seeds with a slower election are reported. They fail only at LIVENESS_LIMIT_MS. */
const SLOW_HEALING_MS = 5_000;

/** Some coverage events occur in one of several hundred seeds. The tests reach them sooner, with plans of their own. */
const COVERING_SEEDS = 1_000;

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

function planOf(
  seed: number,
  { pair, attachments, upgrades, databases, links, tokens, audits, keys }: Options,
): Plan {
  if (keys === true) return generateKeysPlan(seed);
  if (audits === true) return generateAuditPlan(seed);
  if (tokens === true) return generateTokenPlan(seed);
  if (links === true) return generateLinksPlan(seed);
  if (databases === true) return generateDatabasePlan(seed);
  if (upgrades === true) return generateUpgradePlan(seed);
  if (attachments === true) return generateAttachmentsPlan(seed);
  return pair === true ? generatePairPlan(seed) : generatePlan(seed);
}

function printStatistics(results: readonly RunResult[], counters: Counters, took_ms: number): void {
  const virtual_ms = results.reduce((sum, { virtual_ms: each_ms }) => sum + each_ms, 0);
  const { user, system } = process.cpuUsage();
  const cpu_ms = (user + system) / 1000;
  const events = results.reduce((sum, { events: each }) => sum + each, 0);
  for (const [name, count] of [...counters.counts].sort(([a], [b]) => a.localeCompare(b))) {
    printLine(`  ${String(count).padStart(10)}  ${name}`);
  }
  printLine('sometimes:');
  for (const name of SOMETIMES) printLine(`  ${String(counters.get(name)).padStart(10)}  ${name}`);
  printLine(
    `${results.length} seeds, ${(virtual_ms / 3_600_000).toFixed(2)} virtual hours, ${events} events in ` +
      `${(took_ms / 1000).toFixed(1)} s: ${(virtual_ms / took_ms).toFixed(0)} times real time; ` +
      `${(cpu_ms / 1000).toFixed(1)} s of processor time: ${(virtual_ms / cpu_ms).toFixed(0)} times, ` +
      `${((events / cpu_ms) * 1000).toFixed(0)} events/s`,
  );
}

async function run(options: Options, seeds: SeedRun): Promise<void> {
  const began_ms = performance.now();
  const counters = new Counters();
  const results: RunResult[] = [];
  const runPlan = async (plan: Plan): Promise<string | undefined> => {
    const result = await runOne(plan, options);
    counters.merge(result.counters);
    if (result.healed_ms > SLOW_HEALING_MS) {
      printLine(`seed ${plan.seed} takes ${result.healed_ms.toFixed(0)} ms to elect a leader`);
    }
    results.push(result);
    if (seeds.count <= 1) printLine(`hash ${result.hash}`);
    return result.failure?.message;
  };
  if (options.plan === undefined) await seeds.each((seed) => runPlan(planOf(seed, options)));
  else {
    const failure = await runPlan(JSON.parse(readFileSync(options.plan, 'utf8')) as Plan);
    if (failure !== undefined) seeds.failures.push(`${options.plan}: ${failure}`);
  }
  printStatistics(results, counters, performance.now() - began_ms);
  const { pair, attachments, upgrades, databases, links, tokens, audits, keys } = options;
  if ((keys ?? pair ?? attachments ?? upgrades ?? databases ?? links ?? tokens ?? audits) === true) return;
  if (results.length < COVERING_SEEDS) return;
  seeds.failures.push(...unseen(counters, results.length).map((name) => `never seen: ${name}`));
}

export const test: SeededTest<Options> = {
  options: [
    new Option('--pair', 'simulate two machines with a tiebreaker or a witness'),
    new Option('--attachments', 'simulate a --keep cluster whose values name attachments'),
    new Option('--keys', 'simulate requests with idempotency keys'),
    new Option('--upgrades', 'simulate stops and application upgrades of a healthy cluster'),
    new Option('--databases', 'simulate procedures with an application that has its own database'),
    new Option('--tokens', 'simulate an application that commits its database on request'),
    new Option('--audits', 'simulate edited, damaged and nondeterministic databases'),
    new Option('--links', 'simulate narrow, distant and lossy links, with the real transport'),
    new Option('--plan <file>', 'run a stored plan'),
    new Option('--store <file>', 'write the shrunk plan of a failing seed to a file'),
    new Option('--record <file>', 'write a recording of the last run for "paxosd replay"'),
    new Option('--no-shrink', 'do not shrink failing plans'),
    new Option('--open', 'open the recording of each run in the laboratory'),
  ],
  defaultSeeds: ({ plan }) => (plan === undefined ? [1, 100] : NO_SEEDS),
  run,
};
