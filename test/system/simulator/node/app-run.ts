import type { Wait } from '../../../../src/app/runtime/runner/step-watch.js';
import type { After } from '../../../../src/common/platform.js';
import type { ConnectedStep } from '../../../../src/app/stream/hang-watch.js';
import { attributeExit, type AppRunOptions } from '../../../../src/app/runtime/runner/app-run.js';
import type { ProgramRun } from '../../../../src/app/runtime/runner/app-process.js';
import type { AppRead } from '../../../../src/core/types/effect.js';
import { entry as entryOf, type Entry } from '../../../../src/core/types/ids.js';
import type { SaveResult } from '../../../../src/snapshots/save-result.js';
import { isPoison } from '../checkers/program.js';
import { FIXED, rulesOf } from '../world/plan.js';
import { AppProcess, type AppHost } from './app-process.js';
import type { Core, Process } from './process.js';
import type { Records } from './records.js';

export interface AppRunDeps {
  readonly core: Core;
  readonly records: Records;
  readonly after: After;
  /** See `AppHost.counts`. */
  readonly counts: () => boolean;
}

/** One start of the installed program, for the real `AppProcess`. It replaces the process and its socket. */
export class AppRun implements ProgramRun {
  readonly pid = undefined;
  /** Undefined until the program has started, and after it has exited. */
  program: AppProcess | undefined;
  #attached_ms: number | undefined;
  #saves = false;
  #is_over = false;
  #is_choosing = false;
  #is_damaged = false;
  #cause: string | undefined;

  constructor(
    private readonly process: Process,
    private readonly deps: AppRunDeps,
    private readonly options: AppRunOptions,
  ) {
    this.#then(this.#prepare(), (is_ready) => {
      if (!is_ready) return this.#stop(false);
      if (!this.#is_over) this.program = new AppProcess(process, deps.core, deps.records, this.#host());
    });
  }

  /** Resolves to whether the process may start. */
  async #prepare(): Promise<boolean> {
    const { watch, beforeStart } = this.options;
    await watch?.scan();
    if (this.#is_over || beforeStart === undefined) return true;
    return beforeStart().then(
      () => true,
      () => false,
    );
  }

  #then<Result>(promise: Promise<Result> | undefined, act: (result: Result) => void): void {
    this.process.world.stir();
    void promise?.then((result) => this.process.world.enter(() => this.process.arrive(() => act(result))));
  }

  #host(): AppHost {
    const { world, machine } = this.process;
    const { source, callbacks, chooseState, resume, watch } = this.options;
    const { slow } = world.plan.versions ?? {};
    const slow_ms = slow?.ms ?? (machine.app_version >= FIXED ? 0 : Infinity);
    const rules = rulesOf(world.plan, machine.app_version);
    this.#saves = world.plan.snapshots !== undefined && rules?.lacks_save !== true;
    const deadly_one_of = machine.app_version >= FIXED ? undefined : world.plan.versions?.deadly_one_of;
    return {
      source,
      ...(rules && { rules }),
      counts: this.deps.counts,
      diesOf: (value) => isPoison(value, deadly_one_of),
      durationOf: (entry) => (slow?.entries.includes(entry) === true ? slow_ms : 0),
      database: rules?.lacks_save === true ? undefined : machine.database,
      choose: this.#saves ? chooseState && ((first) => this.#choose(() => chooseState(first))) : undefined,
      resume: resume && ((token, has_time) => this.#choose(() => resume(token, has_time))),
      mayChooseAgain: () => true,
      onAttached: (first, reads) => {
        this.#attached_ms = world.schedule.now_ms;
        callbacks.onAttached(first, reads, this.program?.wants_time === true);
        this.#then(watch?.wasCopied(), (was_copied) => {
          if (was_copied) this.#stop(true);
          else if (!this.#is_over) this.options.onConfirmed();
        });
      },
      onDetached: () => callbacks.onDetached(undefined, entryOf(0)),
      onResponse: (entry, value, actions_digest) => callbacks.onAnswer(entry, value, actions_digest),
      onDuplicateResponse: () => undefined,
      onReadResponse: (ticket, value) => callbacks.onReadAnswered(ticket, value),
      onBusy: (busy) => callbacks.onBusy?.(busy),
      onLoadFailed: (state) => !this.#is_over && callbacks.onLoadFailed?.(state),
      onEnded: () => undefined,
      onExited: (due) => {
        if (due?.step === 'entry') world.crashed_at ??= due.entry;
        this.#is_over = true;
        this.program = undefined;
        this.#report(due, false);
      },
      hangs: {
        after: this.deps.after,
        onHang: ({ entry }) => callbacks.onProblem({ kind: 'hanging', text: 'the application hangs', entry }),
      },
    };
  }

  #choose<State>(choose: () => Promise<State>): Promise<State> {
    this.#is_choosing = true;
    return choose().finally(() => (this.#is_choosing = false));
  }

  get app(): ProgramRun['app'] {
    const { progress, busy, hang_watch } = this.program ?? {};
    if (progress === undefined) return undefined;
    const { next, first_unanswered: done = next, unanswered } = progress;
    const saves = this.#saves ? { busy } : undefined;
    const { hanging, wait } = hang_watch ?? {};
    return { next, done, unanswered, saves, hanging: hanging?.entry, wait } as ProgramRun['app'];
  }

  get wait(): Wait | undefined {
    if (this.#is_over) return { step: 'exit' };
    // A prestarted process waits for the node.
    if (this.program === undefined || this.#is_choosing) return undefined;
    return this.program.progress === undefined ? { step: 'connect' } : this.app?.wait;
  }

  watchActivity(): () => boolean {
    return () => this.program?.is_idle === false;
  }

  abort(cause: string): void {
    this.#cause = cause;
    this.program?.exit();
  }

  /** The program exits with code 117. */
  exitDamaged(): void {
    this.#is_damaged = true;
    this.program?.exit();
  }

  get pending_actions(): ProgramRun['pending_actions'] {
    return this.program?.pending_actions;
  }

  wake(): void {
    // A checkpoint calls this from a promise.
    this.process.world.enter(() => this.program?.feed());
  }

  save(entry: Entry, file: string): Promise<SaveResult> {
    return this.program?.save(entry, file) ?? Promise.reject(new Error('no application is attached'));
  }

  read(index: Entry, reads: readonly AppRead[]): void {
    this.program?.read(index, reads);
  }

  end(): void {
    this.#stop(false);
  }

  #stop(was_copied: boolean): void {
    if (this.#is_over) return;
    this.#is_over = true;
    this.program?.kill();
    this.program = undefined;
    this.#report(undefined, was_copied);
  }

  #report(due: ConnectedStep | undefined, was_copied: boolean): void {
    const { world, machine } = this.process;
    const { schedule } = world;
    const connected_ms = this.#attached_ms === undefined ? undefined : schedule.now_ms - this.#attached_ms;
    const end = {
      ...attributeExit('has exited', due?.step, due && { first: due.entry, end: due.entry }),
      ...(this.#cause !== undefined && { reason: this.#cause }),
      is_damaged: this.#is_damaged,
      connected_ms,
      was_copied,
    };
    const { delay_ms = 1 } = world.step_fault?.outcomeOf(machine.index, 'exit') ?? {};
    schedule.after(delay_ms, () => this.process.arrive(() => this.options.onOver(end)));
  }
}
