/** Runs one seed in this process. `launch.ts` starts it with a `SeedJob` as its argument. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { SeededRandom } from '../../support/random.js';
import { Violation } from '../../support/violation.js';
import { Deployment } from './harness/deployment.js';
import { checkInvariants } from './invariants.js';
import type { SeedJob } from './launch.js';
import { PROCEDURES } from './procedures/index.js';
import { correctMistake } from './procedures/mistakes.js';
import type { Procedure } from './procedures/procedure.js';

const WRITE_INTERVAL_MS = 100;

/** Lines of each machine's log in the report. The complete logs are saved to files. */
const REPORTED_LOG_LINES = 30;

const job = JSON.parse(process.argv[2]!) as SeedJob;
const started_ms = Date.now();
const steps: string[] = [];
const trace_lines: string[] = [];

// Any six consecutive seeds cover both modes with and without a key. `--keep` has more procedures and gets more seeds.
const mode = job.seed % 3 === 0 ? 'app' : 'keep';
const has_key = job.seed % 2 === 0;
const title = `seed ${job.seed} (--${mode}, ${has_key ? 'with' : 'without'} a key)`;
const deployment = new Deployment({ ...job, mode, has_key, trace });

function trace(text: string): void {
  const line = `${new Date().toISOString().slice(11, 23)} ${text.replaceAll(`${job.directory}/`, '')}`;
  trace_lines.push(line);
  if (job.verbose) console.error(line);
}

/** Returns the next procedure, or undefined at the end. A run never ends with an uncorrected mistake. */
function nextProcedure(random: SeededRandom): Procedure | undefined {
  const possible = PROCEDURES.filter(
    (procedure) =>
      (deployment.model.pair === undefined || procedure.suits_pair) && procedure.precondition(deployment),
  );
  if (job.steps !== undefined) {
    const name = job.steps[steps.length];
    const procedure = possible.find((candidate) => candidate.name === name);
    if (name === undefined || procedure !== undefined) return procedure;
    throw new Error(
      `cannot run "${name}" now; possible steps: ${possible.map((one) => one.name).join(', ')}`,
    );
  }
  if (steps.length >= job.length) return possible.find((procedure) => procedure === correctMistake);
  let remaining = random.next() * possible.reduce((sum, { weight = 1 }) => sum + weight, 0);
  return possible.find(({ weight = 1 }) => (remaining -= weight) < 0);
}

/** Writes to the running members in turn until `signal` is aborted. */
async function writeContinuously(signal: AbortSignal): Promise<void> {
  for (let turn = 0; !signal.aborted; turn++) {
    // Releases without HTTP requests need a process for each request, which is too expensive here.
    const machines = deployment.running.filter(({ build }) => build.hasFlag('--http-requests'));
    if (machines.length > 0) await deployment.write(machines[turn % machines.length]!);
    await delay(WRITE_INTERVAL_MS);
  }
}

async function runSteps(): Promise<void> {
  const seeds = new SeededRandom(job.seed);
  // Separate generators keep a step's choices independent of earlier steps and of `--steps`.
  const fork = (): SeededRandom => new SeededRandom(seeds.below(2 ** 32));
  for (let procedure = nextProcedure(fork()); procedure !== undefined; procedure = nextProcedure(fork())) {
    steps.push(procedure.name);
    trace(`step ${steps.length}: ${procedure.name}`);
    const stop = new AbortController();
    const client = procedure.without_clients ? undefined : writeContinuously(stop.signal);
    try {
      await procedure.run(deployment, fork());
    } finally {
      stop.abort();
      await client;
    }
    trace('check the invariants');
    await checkInvariants(deployment, fork());
  }
}

async function failureReport(error: unknown): Promise<string> {
  const cause = error instanceof Violation ? error.message : `test error: ${String((error as Error).stack)}`;
  const lines = [`${title} FAILED at ${steps.join(',')}: ${cause}`, '', ...trace_lines];
  for (const machine of deployment.machines) {
    const log = machine.output;
    writeFileSync(join(job.directory, `${machine.name}.log`), log);
    const readiness = machine.running ? await machine.request('/readyz') : undefined;
    const state = machine.running ? `/readyz: ${JSON.stringify(readiness)}` : 'not running';
    lines.push('', `${machine.name} at ${machine.address}, ${state}`);
    if (machine.running) {
      lines.push(`last write: ${JSON.stringify(machine.last_write ?? null).slice(0, 500)}`);
    }
    lines.push(...log.trimEnd().split('\n').slice(-REPORTED_LOG_LINES));
  }
  const variables = Object.entries(process.env)
    .filter(([name]) => name.startsWith('OPERATIONS_'))
    .map(([name, value = '']) => `${name}=${value} `);
  lines.push(
    '',
    `Complete logs: ${job.directory}`,
    `Replay: ${variables.join('')}npm run seeded -- operations --single-seeds --seed ${job.seed} --steps ${steps.join(',')}`,
  );
  return lines.join('\n');
}

let is_exiting = false;

/** Only the first call has an effect, because an interrupted step fails once its nodes are killed. */
async function exit(code: number, report: string): Promise<void> {
  if (is_exiting) return;
  is_exiting = true;
  await new Promise((resolve) => process.stdout.write(`${report}\n`, resolve));
  await deployment.destroy();
  process.exit(code);
}

for (const signal of ['SIGINT', 'SIGTERM']) {
  process.once(signal, () => void exit(1, `${title} interrupted at ${steps.join(',')}`));
}

try {
  await runSteps();
  const seconds = Math.round((Date.now() - started_ms) / 1000);
  await exit(
    0,
    `${title} passed in ${seconds} s, ${deployment.model.acknowledged.size} writes: ${steps.join(',')}`,
  );
} catch (error) {
  await exit(1, await failureReport(error));
}
