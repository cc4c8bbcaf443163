import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { SeededRandom } from '../../support/random.js';
import { Violation } from '../../support/violation.js';
import type { Process } from './scheduler.js';
import { STEPS, upgradeFrom, type Step } from './steps.js';
import type { Subject } from './subject.js';
import { closeAllFiles } from './synchronous-io.js';
import { Interruption, World } from './world.js';

const STEPS_PER_SEED = 20;

/** The only step that is possible in every state and starts a cluster with a backup. */
const FALLBACK = STEPS.find(({ name }) => name === 'restore-if-empty')!;

export interface SeedOptions {
  /** The names of the steps to use besides `write`. Default: a random subset. */
  readonly steps?: readonly string[] | undefined;
  /** A step to ignore entirely, so that a seed from before its addition runs as it did. */
  readonly without?: string | undefined;
  /** A release that writes the backup in the first step. */
  readonly upgrade?: Subject | undefined;
}

export interface SeedResult {
  /** The title of each step, followed by its events. */
  readonly trace: readonly (readonly string[])[];
  /** The names of the steps that were started. */
  readonly steps: readonly string[];
  /** `property` is `error` for a fault in the model. */
  readonly failure?: { readonly property: string; readonly message: string };
}

function pickStep(world: World, enabled: readonly Step[]): Step {
  const possible = enabled.filter((step) => step.precondition(world));
  let remaining = world.random.next() * possible.reduce((sum, { weight }) => sum + weight, 0);
  return possible.find(({ weight }) => (remaining -= weight) < 0) ?? FALLBACK;
}

/** Sets the faults of the next step, and returns their description. */
function injectFaults(world: World, rate: number): string[] {
  const { bucket, random } = world;
  const faults: string[] = [];
  bucket.fault_rate = random.chance(rate / 2) ? random.pick([0.1, 0.1, 0.3, 1]) : 0;
  if (bucket.fault_rate > 0) faults.push(`${100 * bucket.fault_rate}% of the requests have a fault`);
  bucket.trigger = undefined;
  if (!random.chance(rate)) return faults;
  const count = 1 + random.below(random.pick([4, 16, 48]));
  const is_total = random.chance(0.7);
  const kill = (sender: Process): void => {
    const is_uploader = !is_total && sender.name.endsWith('uploader');
    world.trace(`SIGKILL ${is_uploader ? sender.name : 'all processes'}`);
    if (is_uploader) sender.kill();
    else world.interrupt(sender);
  };
  bucket.trigger = { at: bucket.requests + count, kill };
  return [...faults, `kill at request ${count}`];
}

/** The same seed and subject always give the same trace. */
export async function runSeed(
  subject: Subject,
  seed: number,
  { steps: names, without, upgrade }: SeedOptions = {},
): Promise<SeedResult> {
  const directory = mkdtempSync(join(tmpdir(), 'paxosd-backup-model-'));
  const random = new SeededRandom(seed);
  const trace: string[][] = [];
  const steps: string[] = [];
  const record = (line: string): void => {
    const time = new Date(world.scheduler.now_ms).toISOString().slice(5, 23).replace('T', ' ');
    trace.at(-1)!.push(`  ${time} ${line.replaceAll(`${directory}/`, '').replaceAll('\n', '\n    ')}`);
  };
  const world: World = new World(subject, random, record, directory);
  // Each seed omits some steps and faults, so that the others occur in longer sequences.
  const options = { wrong_clock_rate: random.pick([0, 0, 0.2, 0.5]) };
  const fault_rate = random.pick([0, 0.2, 0.5, 0.5]);
  const enabled = STEPS.filter(({ name }) => {
    if (name === without || (name === 'raise-format' && subject.release !== undefined)) return false;
    const is_drawn = random.chance(0.7);
    return name === 'write' || (names?.includes(name) ?? (is_drawn || name === FALLBACK.name));
  });
  try {
    while (steps.length < STEPS_PER_SEED) {
      const step = upgrade && steps.length === 0 ? upgradeFrom(upgrade) : pickStep(world, enabled);
      const faults = injectFaults(world, step.needs_calm ? 0 : fault_rate);
      trace.push([[`step ${steps.push(step.name)}: ${step.name}`, ...faults].join('; ')]);
      await step.run(world, options).catch((error: unknown) => {
        if (!(error instanceof Interruption)) throw error;
      });
      world.confirmPoints();
      const { checker } = world;
      await checker.checkLatest();
      if (checker.points.length > 0 && random.chance(0.4)) {
        await checker.checkPoint(random.pick(checker.points));
      }
    }
    return { trace, steps };
  } catch (error) {
    const violation = error instanceof Violation ? error : undefined;
    const message = violation?.text ?? String((error as Error).stack);
    return { trace, steps, failure: { property: violation?.kind ?? 'error', message } };
  } finally {
    closeAllFiles();
    rmSync(directory, { recursive: true, force: true });
    // A run never returns to the event loop, where signals and unhandled rejections are delivered.
    await setImmediate();
  }
}

/** Lists all steps of a failed seed, with the events of the last `detailed` ones. */
export function report(seed: number, { trace, failure }: SeedResult, detailed = 3): string {
  const lines = trace.flatMap((step, i) => (i < trace.length - detailed ? step.slice(0, 1) : step));
  const verdict = failure === undefined ? 'passed' : `violates ${failure.property}: ${failure.message}`;
  return [...lines, `seed ${seed} ${verdict}`].join('\n');
}
