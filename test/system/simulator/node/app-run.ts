import type { AppRead } from '../../../../src/core/types/effect.js';
import type { PendingAction } from '../../../../src/core/types/pending-action.js';
import type { Entry } from '../../../../src/core/types/ids.js';
import {
  CRASH_LOOP_THRESHOLD,
  type AppProcessOptions,
  type AppStatus,
} from '../../../../src/app/runtime/runner/app-process.js';
import type { Application } from '../../../../src/app/runtime/application.js';
import type { AppRunner } from '../../../../src/app/runtime/application.js';
import { isPoison, type Rules } from '../checkers/program.js';
import { AppProcess, type AppHost } from './app-process.js';
import type { Core, Process } from './process.js';
import type { Records } from './records.js';

interface SimulatedProgram {
  readonly rules: Rules | undefined;
  /** Whether it can save and load its state. */
  readonly saves: boolean;
  /** One value in this many crashes it; none if undefined. */
  readonly deadly_one_of: number | undefined;
}

/** Runs a simulated program for the real `Application`, instead of processes and sockets. */
export class AppRun implements AppRunner {
  /** The current process; undefined while stopped. */
  app: AppProcess | undefined;
  #host: AppHost | undefined;
  /** The entry of its last crash, and the number of consecutive crashes there. */
  #death: { readonly entry: Entry; readonly times: number } | undefined;

  constructor(
    private readonly process: Process,
    private readonly core: Core,
    private readonly records: Records,
    private readonly program: SimulatedProgram,
  ) {}

  with({ source, callbacks, chooseState }: AppProcessOptions, application: Application): this {
    const { world } = this.process;
    const { rules, saves, deadly_one_of } = this.program;
    this.#host = {
      source,
      ...(rules && { rules }),
      counts: () => {
        // A node accepts any version until it has applied the entry that names one.
        const is_named = world.checker.model.responses.version !== undefined;
        if (is_named && this.core.state.learner.active_version === undefined) return false;
        return !application.is_standby && application.answers.difference === undefined;
      },
      diesOf: (value) => isPoison(value, deadly_one_of),
      choose: saves ? chooseState : undefined,
      mayChooseAgain: () => true,
      onAttached: (first, reads) => callbacks.onAttached(first, reads),
      onDetached: () => callbacks.onDetached(true),
      onResponse: (entry, value) => {
        if (entry >= (this.#death?.entry ?? Infinity)) this.#death = undefined;
        callbacks.onAnswer(entry, value, 0);
      },
      onDuplicateResponse: () => undefined,
      onReadResponse: (ticket, value) => callbacks.onReadAnswered(ticket, value),
      onBusy: (busy) => callbacks.onBusy?.(busy),
      onLoadFailed: (state) => callbacks.onLoadFailed?.(state),
      onEnded: (entry) => {
        const { entry: last, times = 0 } = this.#death ?? {};
        this.#death = entry === undefined ? undefined : { entry, times: entry === last ? times + 1 : 1 };
        callbacks.onProblem({
          kind: 'exited',
          text: 'the application has exited',
          ...(entry !== undefined && { entry }),
        });
      },
    };
    return this;
  }

  /** Uses the same threshold as the real runner. */
  get #failing_entry(): Entry | undefined {
    const { entry, times = 0 } = this.#death ?? {};
    return times >= CRASH_LOOP_THRESHOLD ? entry : undefined;
  }

  get status(): AppStatus {
    const { app } = this;
    const progress = app?.progress;
    return {
      state: app === undefined ? 'stopped' : progress === undefined ? 'starting' : 'connected',
      next: progress?.next,
      done: progress?.first_unanswered ?? progress?.next,
      unanswered: progress?.unanswered ?? 0,
      saves: progress !== undefined && this.program.saves,
      busy: app?.busy,
      command: 'simulated',
      pid: undefined,
      restarts: 0,
      last_end: '',
      failing_entry: this.#failing_entry,
      hanging_entry: undefined,
    };
  }

  start(): void {
    if (this.#host !== undefined) {
      this.app ??= new AppProcess(this.process, this.core, this.records, this.#host);
    }
  }

  stop(): Promise<void> {
    this.kill();
    return Promise.resolve();
  }

  kill(): void {
    this.app?.kill();
    this.app = undefined;
  }

  /** It already starts as soon as possible. */
  skipRestartDelay(): void {}

  restart(): void {
    this.app?.renew();
  }

  wake(): void {
    this.app?.feed();
  }

  save(entry: Entry, file: string): Promise<readonly PendingAction[]> {
    return this.app?.save(entry, file) ?? Promise.reject(new Error('no application is attached'));
  }

  read(index: Entry, reads: readonly AppRead[]): void {
    this.app?.read(index, reads);
  }
}
