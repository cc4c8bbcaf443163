/**
 * Runs one seed of the careless operator test on three real nodes. The seed determines the steps and their
 * parameters, but not the timing or the winner of a failover.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { installDeployment } from '../../support/deployment.js';
import { SeededRandom } from '../../support/random.js';
import { releasedScript } from '../../support/releases.js';
import { Violation } from '../../support/violation.js';
import { Deployment } from './deployment.js';
import { DATABASES, OperatorMachine } from './machine.js';
import { Operator, pickWeighted } from './operator.js';
import { Oracle } from './oracle.js';
import { crashAndRestartPrimary, STEPS, type Step } from './steps.js';

export interface SeedOptions {
  readonly seed: number;
  /** The names of the steps, or the number of random ones. */
  readonly steps: readonly string[] | number;
  readonly release?: '0.6.0' | undefined;
  /** Removes the logs and files even after a failure. */
  readonly removes_files?: boolean;
  readonly onTrace?: ((line: string) => void) | undefined;
  /** Kills the processes of the run. */
  readonly signal: AbortSignal;
}

export interface SeedResult {
  readonly passed: boolean;
  /** The first line is a summary. */
  readonly report: string;
}

const WRITE_INTERVAL_MS = 150;

export async function runSeed(options: SeedOptions): Promise<SeedResult> {
  const { seed, release, signal } = options;
  const title = `seed ${seed}`;
  const steps = planOf(options);
  const script = release && (await releasedScript(release));
  const { cluster, machines } = await installDeployment(OperatorMachine, { script });
  const started_ms = Date.now();
  const lines: string[] = [];
  const trace = (text: string): void => {
    const line = `${new Date().toISOString().slice(11, 23)} ${text.replaceAll(`${cluster.directory}/`, '')}`;
    lines.push(line);
    options.onTrace?.(line);
  };
  const deployment = await Deployment.install(machines, trace);
  const operator = new Operator(deployment, new Oracle(deployment, release !== undefined));
  const begun: string[] = [];
  let passed = false;
  try {
    await untilAborted(runSteps(operator, seed, steps, begun), signal);
    passed = true;
    const seconds = Math.round((Date.now() - started_ms) / 1_000);
    const counts = `${deployment.epoch.number} epochs, ${deployment.acknowledged.size} writes, ${operator.oracle.files.length} added files`;
    return { passed, report: `${title} passed in ${seconds} s: ${counts}` };
  } catch (error) {
    const cause =
      error instanceof Violation ? error.message : `test error: ${String((error as Error).stack)}`;
    for (const { name, node } of deployment.machines) {
      writeFileSync(join(cluster.directory, `${name}.log`), node.output);
    }
    const flags = `--seed ${seed}${release === undefined ? '' : ` --release ${release}`} --steps ${begun.join(',')}`;
    const ending = [
      `Logs and files: ${cluster.directory}`,
      `Replay: npm run seeded -- operator --single-seeds ${flags}`,
    ];
    const summary = `${title} FAILED: ${cause.replaceAll(`${cluster.directory}/`, '')}`;
    return { passed, report: [summary, ...lines, ...ending].join('\n') };
  } finally {
    deployment.is_closed = true;
    await cluster.release({ keeping_files: true });
    await operator.killProcesses();
    await cluster.release({ keeping_files: !passed && options.removes_files !== true });
  }
}

function planOf({ seed, steps }: SeedOptions): Step[] {
  // A generator of its own, so that listing the same steps reproduces their parameters.
  const random = new SeededRandom(~seed);
  if (typeof steps === 'number') return Array.from({ length: steps }, () => pickWeighted(STEPS, random));
  return steps.map((name) => {
    const step = STEPS.find((one) => one.name === name);
    if (step !== undefined) return step;
    throw new Error(`seed ${seed} has no step "${name}"; use ${STEPS.map((one) => one.name).join(', ')}`);
  });
}

function untilAborted(work: Promise<void>, signal: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    const abort = (): void => reject(new Error('interrupted'));
    signal.addEventListener('abort', abort);
    void work.then(resolve, reject).finally(() => signal.removeEventListener('abort', abort));
  });
}

async function runSteps(
  operator: Operator,
  seed: number,
  steps: readonly Step[],
  begun: string[],
): Promise<void> {
  const { deployment } = operator;
  await Promise.all(deployment.machines.map((machine) => deployment.start(machine)));
  await writeAndCheck(operator);
  for (const machine of deployment.machines) await deployment.untilReady(machine);
  const seeds = new SeededRandom(seed);
  for (const step of steps) {
    begun.push(step.name);
    operator.trace(`step ${begun.length}: ${step.name}`);
    const random = new SeededRandom(seeds.below(2 ** 32));
    const stop = new AbortController();
    const client = random.chance(0.7) ? writeContinuously(operator, stop.signal) : undefined;
    try {
      await step.run(operator, random);
    } finally {
      stop.abort();
      await client;
    }
    await writeAndCheck(operator);
  }
  await checkEveryMachine(operator, seeds);
}

async function writeContinuously(operator: Operator, signal: AbortSignal): Promise<void> {
  for (let turn = 0; !signal.aborted && !operator.deployment.is_closed; turn++) {
    const database = DATABASES[turn % DATABASES.length]!;
    if (!operator.isBlocked(database)) await operator.deployment.write(database);
    await delay(WRITE_INTERVAL_MS);
  }
}

/** The writes prevent a cluster that does nothing from passing. */
async function writeAndCheck(operator: Operator): Promise<void> {
  const { deployment, oracle } = operator;
  await deployment.findPrimary();
  for (const database of DATABASES.filter((name) => !operator.isBlocked(name))) {
    await deployment.requireResponse(`a write to ${database}.db`, () => deployment.write(database));
  }
  await oracle.check();
}

/**
 * Damage can stay hidden until a machine is promoted, until a shell exits there, or until its next rollback deletes
 * files. Each machine therefore goes through all three.
 */
async function checkEveryMachine(operator: Operator, random: SeededRandom): Promise<void> {
  const { deployment } = operator;
  await operator.finishJobs();
  let unchecked = deployment.machines;
  while (unchecked.length > 0) {
    const machine = unchecked.includes(deployment.primary) ? deployment.primary : unchecked[0]!;
    unchecked = unchecked.filter((other) => other !== machine);
    operator.trace(`final check of ${machine.name}`);
    if (machine !== deployment.primary) {
      await deployment.switchOver(machine);
      await writeAndCheck(operator);
    }
    for (const open of operator.shells.filter((one) => one.machine === machine)) {
      await operator.closeShell(open, 'quit');
    }
    await writeAndCheck(operator);
    await crashAndRestartPrimary(operator, random, () => deployment.findPrimary());
    await writeAndCheck(operator);
  }
  for (const machine of deployment.machines) await deployment.untilReady(machine);
  await operator.oracle.check();
}
