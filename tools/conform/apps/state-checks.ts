/**
 * Checks that compare the saved states of two runs, as the audits of a cluster compare those of two nodes. They
 * find a difference that no response reveals. The runs receive the same entries, and differ in one respect that
 * also differs between nodes, so that a failure names its cause.
 */
import { randomUUID } from 'node:crypto';
import {
  compareStates,
  NOT_COMPARED_REASON,
  type IntactFingerprint,
} from '../../../src/snapshots/fingerprint/comparison.js';
import { fingerprintOf } from '../../../src/snapshots/fingerprint/fingerprint.js';
import { Inconclusive, Violation, type Check } from '../common/check.js';
import { pause } from '../harness/inbox.js';
import type { ActionResult, AppRun } from './app-run.js';
import { saveSnapshot, type AppHarness } from './harness.js';
import { compare, resume, SECOND_MS, split } from './runs.js';

/** A client's value, or an alarm or a call result. Its index is its entry. */
type Step = string | ActionResult;

interface Result {
  readonly steps: readonly Step[];
  readonly responses: readonly string[];
  readonly state: IntactFingerprint;
}

/** Takes an application through a list of steps, in one process or several. */
class History {
  readonly #harness: AppHarness;
  #app: AppRun;
  readonly #steps: Step[];
  /** One for each step that the state contains. */
  readonly #responses: string[] = [];

  private constructor(harness: AppHarness, app: AppRun, steps: readonly Step[]) {
    this.#harness = harness;
    this.#app = app;
    this.#steps = [...steps];
  }

  /** By default, the steps are the values, and the first half of them again. */
  static async start(
    harness: AppHarness,
    needs: 'saves' | 'resume',
    steps?: readonly Step[],
  ): Promise<History> {
    const app = await harness.start();
    if (needs === 'resume' ? !app.commits : app.features?.saves !== true) {
      throw new Inconclusive(`the application did not declare \`${needs}\` in ClientApp`);
    }
    if ((app.features?.entry ?? 0) > 0) {
      throw new Inconclusive('the application resumes from its own files, so two runs do not start alike');
    }
    const { saved, rest } = split(harness.values);
    return new History(harness, app, steps ?? [...saved, ...rest]);
  }

  get #entry(): number {
    return this.#responses.length;
  }

  /** Executes the steps below `end`. */
  async execute(end = this.#steps.length): Promise<void> {
    for (const step of this.#steps.slice(this.#entry, end)) {
      const entry = this.#entry;
      const responses = await (typeof step === 'string'
        ? this.#app.deliver([step], [entry])
        : this.#app.deliverResult(entry, step));
      this.#responses.push(...responses);
    }
  }

  /** Executes all steps, and then the alarms and calls that they have scheduled, which become further steps. */
  async executeWithActions(): Promise<void> {
    await this.execute();
    for (const action of this.#app.pendingActions) {
      // An earlier action may have cancelled it.
      if (!this.#app.pendingActions.includes(action)) continue;
      this.#steps.push(action);
      await this.execute();
    }
  }

  /** Each commit has another token, as on a node. */
  async commit(): Promise<string> {
    // Loads the initial snapshot if there has been no step.
    await this.#app.deliver([], []);
    const token = randomUUID();
    await this.#app.commit(token, this.#entry);
    return token;
  }

  /** Commits, and continues in a new process. */
  async restart(): Promise<void> {
    const token = await this.commit();
    const { no } = this.#app;
    this.#app = await resume(this.#harness, token, this.#entry);
    this.#app.no = no;
  }

  /**
   * Commits, executes the remaining steps, and kills the process. A new one continues at the commit. Returns
   * false if it cannot, because a handler has committed. A node would then load a snapshot, which is safe.
   */
  async crash(): Promise<boolean> {
    const token = await this.commit();
    const entry = this.#entry;
    const { no } = this.#app;
    await this.execute();
    await this.#app.kill();
    this.#responses.length = entry;
    this.#app = await this.#harness.start();
    if (this.#app.features?.resume !== token) return false;
    await this.#app.commit(token, entry);
    this.#app.no = no;
    return true;
  }

  /** Continues in a new process, which loads a snapshot of this one. */
  async reload(): Promise<void> {
    const file = this.#harness.newFile();
    await saveSnapshot(this.#app, file, this.#entry);
    const { no } = this.#app;
    await this.#app.end();
    this.#app = await this.#harness.start();
    const error = await this.#app.state('load', file, this.#entry);
    if (error !== '') throw new Violation(`the application failed to load its state: ${error}`);
    this.#app.no = no;
  }

  /** Executes the remaining steps, saves the state and ends the process. */
  async finish(): Promise<Result> {
    await this.execute();
    const file = this.#harness.newFile();
    await saveSnapshot(this.#app, file, this.#entry);
    const state = await fingerprintOf(file, this.#app.last_save);
    await this.#app.end();
    if (state.kind === 'damaged') throw new Violation(`the snapshot is a damaged database: ${state.reason}`);
    return { steps: this.#steps, responses: this.#responses, state };
  }
}

/** The run with which the others are compared. It commits only before its `save`. */
async function plainRun(harness: AppHarness, needs: 'saves' | 'resume'): Promise<Result> {
  const history = await History.start(harness, needs);
  await history.executeWithActions();
  return history.finish();
}

/** Equal digests are no evidence if the initial state has that digest too, because it may ignore the state. */
async function requireChangedDigest(harness: AppHarness, { state }: Result): Promise<void> {
  if (state.kind !== 'digest') return;
  const history = await History.start(harness, 'saves', []);
  const initial = await history.finish();
  if (compareStates(initial.state, state).outcome !== 'equal') return;
  throw new Inconclusive(
    'the states were not compared: the digest is the same before and after the values. ' +
      'Make it cover the whole state, or pass requests that change the state with --value',
  );
}

/** Each key of `others` says how that run differed. A violation in any of them outranks an inconclusive result. */
async function expectSame(
  harness: AppHarness,
  expected: Result,
  others: Readonly<Record<string, Result>>,
): Promise<void> {
  const values = expected.steps.map((step) => (typeof step === 'string' ? step : step.value));
  let is_compared = true;
  for (const [why, { responses, state }] of Object.entries(others)) {
    compare(values, expected.responses, responses, why);
    const comparison = compareStates(expected.state, state);
    if (comparison.outcome === 'different') {
      const hint =
        state.kind === 'digest'
          ? '. The digest must depend neither on the token nor on the layout of the file'
          : '';
      throw new Violation(`the saved state differs in ${comparison.where} ${why}${hint}`);
    }
    is_compared &&= comparison.outcome === 'equal';
  }
  if (!is_compared) throw new Inconclusive(`the states were not compared: ${NOT_COMPARED_REASON}`);
  await requireChangedDigest(harness, expected);
}

async function expectRepeatable(harness: AppHarness, first: Result): Promise<void> {
  await pause(SECOND_MS);
  const second = await History.start(harness, 'saves', first.steps);
  await expectSame(harness, first, { 'in its next run': await second.finish() });
}

/** Like `expectSame`, but does not blame `others` if even a run that differs in nothing has another state. */
async function expectUnaffected(
  harness: AppHarness,
  first: Result,
  others: Readonly<Record<string, Result>>,
): Promise<void> {
  try {
    await expectSame(harness, first, others);
  } catch (error) {
    if (error instanceof Violation) {
      await expectRepeatable(harness, first).catch((cause: unknown) => {
        if (!(cause instanceof Inconclusive)) throw cause;
      });
    }
    throw error;
  }
}

export const STATE_CHECKS: readonly Check<AppHarness>[] = [
  {
    name: 'deterministic-state',
    level: 'must',
    clause: 'Determinism',
    rule: 'The state depends only on the log, even where no response shows it. Store the time of the request, and no clock reading or random number.',
    needs: 'deterministic',
    run: async (harness) => expectRepeatable(harness, await plainRun(harness, 'saves')),
  },
  {
    name: 'state-after-load',
    level: 'must',
    clause: 'Determinism',
    rule: 'An application that loads a snapshot has exactly the state that was saved.',
    needs: 'deterministic-state',
    run: async (harness) => {
      const first = await plainRun(harness, 'saves');
      const second = await History.start(harness, 'saves', first.steps);
      await second.execute(harness.values.length);
      await second.reload();
      await expectSame(harness, first, { 'after loading its snapshot': await second.finish() });
    },
  },
  {
    name: 'commit-points',
    level: 'must',
    clause: 'Checkpoints',
    rule: 'Each node commits at other entries, so neither the responses nor the state may depend on the commits. In bbolt, a cursor that deletes does.',
    needs: 'deterministic',
    run: async (harness) => {
      const first = await plainRun(harness, 'resume');
      const second = await History.start(harness, 'resume', first.steps);
      for (let end = 1; end < first.steps.length; end++) {
        await second.execute(end);
        await second.commit();
      }
      await expectUnaffected(harness, first, { 'with a commit after every value': await second.finish() });
    },
  },
  {
    name: 'state-after-restart',
    level: 'must',
    clause: 'Checkpoints',
    rule:
      'A restart leaves the state of the last commit. Start-up code may change data only while no token is stored: even an ignored ' +
      'insert can use up an id. A crash must undo the whole transaction, which it does not for a sequence in PostgreSQL.',
    needs: 'commits',
    run: async (harness) => {
      const first = await plainRun(harness, 'resume');
      const { steps } = first;
      const restarted = await History.start(harness, 'resume', steps);
      const half = split(harness.values).saved.length;
      for (const end of [half, steps.length]) {
        await restarted.execute(end);
        await restarted.restart();
      }
      const after_restart = await restarted.finish();
      const crashed = await History.start(harness, 'resume', steps);
      await crashed.execute(half);
      const after_crash = (await crashed.crash()) && {
        'after a crash between two commits': await crashed.finish(),
      };
      await expectUnaffected(harness, first, { 'after a restart': after_restart, ...after_crash });
    },
  },
];
