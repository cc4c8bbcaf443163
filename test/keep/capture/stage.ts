import { setTimeout as pause } from 'node:timers/promises';
import type { FaultKind } from '../../support/system-faults.js';
import { Violation } from '../../support/violation.js';
import type { Kernel } from './interceptor.js';
import { LARGE_BYTES, type ActorPlan } from './plan.js';
import { TIMEOUT_MS } from './program.js';
import { Primary, type Environment, type Outcome } from './primary.js';

export interface Scenario extends Partial<Kernel> {
  readonly actor: keyof typeof ACTORS;
  readonly play: (stage: Stage) => Promise<void>;
}

const COMMON = { seed: 1, pace: 'scripted', is_process: false, kinds: [], response_rate: 0 } as const;
const ACTORS = {
  files: { ...COMMON, type: 'files', sizes: [], close_rate: 0, read_rate: 0 },
  sqlite: {
    ...COMMON,
    type: 'sqlite',
    journal_mode: 'wal',
    pragmas: ['synchronous=off', 'wal_autocheckpoint=0'],
    page_size: 4096,
    auto_vacuum: 'none',
    rows: 1,
  },
  journals: {
    ...COMMON,
    type: 'sqlite',
    has_journal_commands: true,
    journal_mode: 'delete',
    pragmas: ['synchronous=off', 'secure_delete=off'],
    page_size: 4096,
    auto_vacuum: 'none',
    rows: 0,
  },
} satisfies Record<string, ActorPlan>;

/** Longer than a tick of any kernel. */
const SETTLE_MS = 12;
/** A command that the capture's lease blocks continues concurrently. */
const LEASE_WAIT_MS = 2;
const VERIFY_POLL_MS = 100;
const ALL_GATES = '1000000';

export function runScenario(
  environment: Environment,
  { actor, play, ...kernel }: Scenario,
): Promise<Outcome> {
  return Primary.run(
    environment,
    { actors: [ACTORS[actor]], kernel: { tick_ms: 0, ...kernel } },
    (primary) => {
      const stage = new Stage(environment, primary);
      stage.run(actor === 'files' ? 'make_home()' : 'set_up()');
      return play(stage);
    },
  );
}

/** Drives one scripted actor and the capture in a fixed order. Commands are Python statements; see program/actor.py. */
export class Stage {
  readonly #environment: Environment;
  readonly #primary: Primary;

  constructor(environment: Environment, primary: Primary) {
    this.#environment = environment;
    this.#primary = primary;
  }

  run(command: string): void {
    this.#send(command);
  }

  /** Runs a command up to a gate, which precedes each system call that it makes. */
  start(command: string, gates: number): void {
    this.#send(`actor.is_stepped, actor.credit = True, ${gates}; ${command}; actor.is_stepped = False`);
  }

  /** Runs the rest of the command that `start` began. */
  finish(): void {
    this.#send(ALL_GATES);
  }

  get is_at_gate(): boolean {
    return this.#primary.program.join(0) === 'gate';
  }

  passGate(): void {
    this.#send('1');
  }

  #send(message: string): void {
    const { program } = this.#primary;
    const { has_lease } = this.#environment.interceptor;
    program.join(0);
    program.send(0, message);
    program.join(0, has_lease ? LEASE_WAIT_MS : undefined);
  }

  /** Releases a response in both ways. */
  async respond(): Promise<void> {
    this.#primary.program.join(0);
    await this.#primary.releaseIfLatest();
    await this.#primary.cut(true);
  }

  /** Makes the capture read its events without a cut. */
  async observe(): Promise<void> {
    await this.#primary.releaseIfLatest();
  }

  /** Also compares each database with the store. A full comparison reads `LARGE_BYTES` from both. */
  async respondExactly(expected?: 'narrowed' | 'full'): Promise<void> {
    const { interceptor } = this.#environment;
    const before = interceptor.read_bytes;
    await this.respond();
    this.#primary.compareDatabases();
    const actual = interceptor.read_bytes - before < 2 * LARGE_BYTES ? 'narrowed' : 'full';
    if (actual !== (expected ?? actual)) throw new Violation(`the comparison was ${actual}`);
  }

  /** Checks the reason that the capture has logged for its last full comparison of a database. */
  expectCause(text: string): void {
    const logged = this.#primary.full_comparison;
    if (!logged.includes(text)) throw new Violation(`the logged cause lacks "${text}": ${logged}`);
  }

  /** Checks that neither the capture nor the store waits for a commit of the ZFS pool in `body`. */
  async withoutPoolWaits(body: () => Promise<void>): Promise<void> {
    const { pool_waits } = this.#environment.interceptor;
    pool_waits.length = 0;
    await body();
    if (pool_waits.length > 0) {
      throw new Violation(`these calls waited for the pool: ${pool_waits.join(', ')}`);
    }
  }

  /** Cuts until verification has reported a missed write, which the store must then have. */
  async awaitMissedWrite(): Promise<void> {
    await this.respond();
    await this.#primary.verifyDatabases();
    for (const end_ms = performance.now() + TIMEOUT_MS; !this.#primary.has_missed_write;) {
      if (performance.now() > end_ms) throw new Violation('verification has not found the write');
      await pause(VERIFY_POLL_MS);
      await this.#primary.cut(false);
    }
    this.#primary.compareDatabases();
  }

  /** Before Linux 6.13, a file with a recent timestamp is compared again, which would hide some mutants. */
  async runAndAge(command: string): Promise<void> {
    this.run(command);
    await this.age();
  }

  /** Lets the clock tick. */
  age(): Promise<void> {
    return pause(SETTLE_MS);
  }

  /** Lets the capture trust the timestamps and notice the closed files. */
  async settle(): Promise<void> {
    await this.respond();
    await pause(SETTLE_MS);
    await this.#primary.poll();
    await this.respond();
  }

  /** Makes the writes in `body` change no timestamp, like the remainder of a direct write that has begun. */
  async withFrozenTimes(body: () => Promise<void>): Promise<void> {
    const { interceptor } = this.#environment;
    interceptor.frozen_times = new Map();
    await body().finally(() => (interceptor.frozen_times = undefined));
  }

  /** Releases a response, and runs `command` while its cut waits for a clock tick. */
  async respondAcrossTick(command: string): Promise<void> {
    const { interceptor } = this.#environment;
    interceptor.beforeTick = () => this.run(command);
    await this.respond().finally(() => (interceptor.beforeTick = undefined));
  }

  /** Releases a response, and runs `command` after its cut has asked for a pause, before the program stops. */
  async respondAcrossPause(command: string): Promise<void> {
    const commands = [command];
    await this.#primary.cut(true, () => commands.splice(0).forEach((one) => this.run(one)));
    if (commands.length > 0) throw new Violation('the cut has not paused the program');
  }

  snapshot(): Promise<void> {
    return this.#primary.snapshot();
  }

  /** Requests a response, and fails the first call of the comparison of `name`, which is then retried. */
  failComparison(name: string): Promise<void> {
    const only = (call: string, path: string): boolean => call === 'lseek' && path.endsWith(`/${name}`);
    return this.#primary.respondDespite({ kind: 'ENOMEM', is_lasting: false, skipped: 0, only });
  }

  /** For each system call of a cut, runs `prepare`, and then a cut in which that call fails. */
  async failEachCall(kind: FaultKind, prepare: () => Promise<void> | void): Promise<void> {
    const { faults, stride } = this.#environment;
    await faults.sweep(
      async (fault) => {
        await prepare();
        await this.#primary.respondDespite(fault);
      },
      { kinds: [kind], stride },
    );
  }

  /**
   * For each system call of a cut, runs `prepare`, and then a cut with `steps` before that call and the following
   * ones. This needs no knowledge of the calls, so it works for every version of the capture.
   */
  async sweep(prepare: () => Promise<void> | void, ...steps: readonly (() => void)[]): Promise<void> {
    const { interceptor } = this.#environment;
    for (let skipped = 0, is_reached = true; is_reached; skipped++) {
      await prepare();
      const remaining = [...steps];
      let calls = 0;
      interceptor.onCall = (is_nested) => {
        if (!is_nested && this.#primary.program.paused === undefined && calls++ >= skipped) {
          remaining.shift()?.();
        }
      };
      await this.#primary.cut(true);
      interceptor.onCall = undefined;
      is_reached = calls > skipped;
      for (const step of remaining) step();
      await this.respond();
    }
  }
}
