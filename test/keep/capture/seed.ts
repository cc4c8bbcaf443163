import { setImmediate as turn, setTimeout as pause } from 'node:timers/promises';
import { SeededRandom } from '../../support/random.js';
import { FAULT_KINDS, type Fault } from '../../support/system-faults.js';
import { sleep } from './interceptor.js';
import type { Plan } from './plan.js';
import { Primary, type Environment, type Outcome } from './primary.js';
import type { Program } from './program.js';

/** A seed lasts longer than the minimum only if a loaded machine has left it with too few responses. */
const DURATION_MS = { min: 400, max: 2_000 };
const MIN_RESPONSES = 20;

/** A stepped actor can be blocked by the capture's lease or by another process, so the capture continues after this. */
const STEP_MS = 20;

/** Lets the actors create their first files at full speed, so that the seed's time goes to its kinds of change. */
async function setUp(primary: Primary, { actors, has_failover }: Plan): Promise<void> {
  const { program } = primary;
  for (const actor of actors.keys()) {
    if (program.join(actor) === undefined) throw program.error ?? new Error(`actor ${actor} has not started`);
  }
  if (has_failover) await primary.failOver();
  for (const actor of actors.keys()) program.send(actor, 'start');
}

function randomFault(random: SeededRandom): Fault {
  const skipped = random.below(random.pick([4, 20, 100]));
  return { kind: random.pick(FAULT_KINDS), is_lasting: random.chance(0.3), skipped };
}

/**
 * Runs random requests against the plan's program. The seed fixes the choices, but not their timing. With `responses`,
 * it ends after that many, so that a slow machine checks as much as a fast one.
 */
export function runSeed(
  environment: Environment,
  seed: number,
  plan: Plan,
  responses?: number,
): Promise<Outcome> {
  const { interceptor } = environment;
  const { tick_ms } = plan.kernel;
  const random = new SeededRandom(~seed);
  const stepped = [...plan.actors.keys()].filter((actor) => plan.actors[actor]!.pace === 'stepped');
  const is_concurrent = stepped.length < plan.actors.length;

  const delay = (program: Program, max_gates: number): void => {
    if (program.paused !== undefined) return;
    if (stepped.length > 0) {
      const actor = random.pick(stepped);
      if (program.join(actor, 0) !== undefined) program.send(actor, String(1 + random.below(max_gates)));
      program.join(actor, interceptor.has_lease ? 1 : STEP_MS);
    }
    if (is_concurrent) sleep(random.pick([0.05, 0.05, 0.3, 2]));
  };

  /** The program gets ahead of the capture, or the timestamps age. */
  const idle = async (program: Program): Promise<void> => {
    for (let count = random.pick([0, 1, 1, 2]); count > 0; count--) {
      delay(program, random.pick([2, 6, 40, 200]));
    }
    if (random.chance(0.04)) await pause(random.pick([2, 5 + tick_ms, 25]));
    else if (random.chance(0.5)) await turn();
  };

  return Primary.run(environment, plan, async (primary) => {
    const { program } = primary;
    await setUp(primary, plan);
    // The delays become rarer within a cut, so that a long one still ends soon.
    let delays = 0;
    interceptor.onCall = () => {
      if (!random.chance(plan.delay_rate / (1 + delays))) return;
      delays++;
      delay(program, random.pick([1, 3, 12]));
      if (random.chance(0.01)) sleep(5 + tick_ms);
    };
    const start_ms = performance.now() + 3 * tick_ms;
    const isOver = (): boolean => {
      if (responses !== undefined) return primary.responses >= responses;
      return performance.now() - start_ms >= DURATION_MS[primary.responses < MIN_RESPONSES ? 'max' : 'min'];
    };
    while (!isOver()) {
      delays = 0;
      await idle(program);
      if (random.chance(0.05)) await primary.poll();
      program.now();
      const responders = [...program.waits].flatMap(([actor, reason]) =>
        reason === 'response' ? [actor] : [],
      );
      const has_output = random.chance(responders.length > 0 ? 0.9 : 0.6);
      if (has_output && random.chance(plan.fault_rate)) await primary.respondDespite(randomFault(random));
      const is_covered = has_output && random.chance(0.3) && (await primary.releaseIfLatest());
      if (!is_covered) await primary.cut(has_output);
      if (has_output) for (const actor of responders) program.send(actor, 'released');
    }
  });
}
