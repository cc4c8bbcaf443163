import { expect } from 'chai';
import {
  AppProcess,
  CONFIRMATION_TIMEOUT_MS,
  type ProgramRun,
} from '../../../../src/app/runtime/runner/app-process.js';
import type { AppRunOptions } from '../../../../src/app/runtime/runner/app-run.js';
import { entry } from '../../../../src/core/types/ids.js';
import { MemoryLog } from '../../stream/app-source.js';

const ignore = (): void => undefined;

/** A supervisor whose runs and timers the test controls. */
class Supervisor {
  /** The arguments of `onConfirmed`. */
  readonly reports: boolean[] = [];
  readonly app: AppProcess;
  run!: AppRunOptions;
  readonly #timers = new Set<{ ms: number; done: () => void }>();

  constructor() {
    const callbacks = {
      ...{ onAttached: ignore, onDetached: ignore, onAnswer: ignore, onAnswerTooLarge: ignore },
      ...{ onReadAnswered: ignore, onProblem: ignore },
      ...{ onClientMessage: ignore, onClientEnded: ignore, onClientClosed: ignore },
      onConfirmed: (is_confirmed: boolean) => this.reports.push(is_confirmed),
    };
    const command = { command: 'app', ownCommands: {}, env: {} };
    this.app = new AppProcess(
      { command, source: new MemoryLog(), callbacks, log: ignore },
      {
        startRun: (options) => {
          this.run = options;
          return { end: () => this.detach() } as ProgramRun;
        },
        after: (ms, done) => {
          const timer = { ms, done };
          this.#timers.add(timer);
          return () => this.#timers.delete(timer);
        },
        now_ms: () => 0,
      },
    );
    this.app.start();
  }

  attach(): void {
    this.run.callbacks.onAttached(entry(0), false, false);
  }

  detach(): void {
    this.run.callbacks.onDetached(undefined, entry(0));
  }

  expireConfirmation(): void {
    const due = [...this.#timers].filter(({ ms }) => ms === CONFIRMATION_TIMEOUT_MS);
    for (const { done } of due) done();
  }
}

describe("the confirmation of an application's process", () => {
  it('follows the scan of its files, and not the connection', () => {
    const one = new Supervisor();
    one.attach();
    expect(one.reports).to.deep.equal([]);
    one.run.onConfirmed();
    expect(one.reports).to.deep.equal([true]);
  });

  it('does not wait for a scan that hangs, but only once the process has connected', () => {
    const one = new Supervisor();
    one.expireConfirmation();
    expect(one.reports).to.deep.equal([]);
    one.attach();
    one.expireConfirmation();
    expect(one.reports).to.deep.equal([true]);
  });

  it('is not given to a process that was discarded', () => {
    const one = new Supervisor();
    one.attach();
    one.detach();
    one.expireConfirmation();
    expect(one.reports).to.deep.equal([]);
  });

  it('outlasts a crash, and ends with a requested stop', () => {
    const one = new Supervisor();
    one.attach();
    one.run.onConfirmed();
    one.detach();
    expect(one.reports).to.deep.equal([true]);
    void one.app.stop();
    expect(one.reports).to.deep.equal([true, false]);
  });
});
