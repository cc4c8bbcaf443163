import { lookUpRequest } from '../../../../src/core/collections/sessions.js';
import { wasExecuted } from '../../../../src/core/safety/learner.js';
import type { AppRead } from '../../../../src/core/types/effect.js';
import type { SaveResult } from '../../../../src/snapshots/save-result.js';
import type { Entry } from '../../../../src/core/types/ids.js';
import { errorCode } from '../../../../src/common/errors.js';
import { JournalError } from '../../../../src/journal/journal-error.js';
import type { NodeSnapshots } from '../../../../src/cluster/snapshots/node-snapshots.js';
import type { SavingApp } from '../../../../src/cluster/snapshots/snapshot-scheduler.js';
import { AppProcess, type AppHost } from './app-process.js';
import type { Core, Process } from './process.js';
import type { Records } from './records.js';

const FOLLOWER_FEED_MS = 20;

/** A node's interface to its application. */
export interface NodeApp extends SavingApp {
  /** The current process, if any. */
  readonly program:
    | Pick<AppProcess, 'crash' | 'hang' | 'slow' | 'heal' | 'pending_actions' | 'progress'>
    | undefined;
  /** The node has started taking part. */
  begin(): void;
  lead(): void;
  follow(): void;
  /** The commit index has moved. */
  wake(): void;
  read(index: Entry, reads: readonly AppRead[]): void;
  /** Restarts the application, because its state is older than the start of the log. */
  reload(): void;
  /** The node has died. */
  kill(): void;
}

type BeginningState = NonNullable<Awaited<ReturnType<NodeSnapshots['states']['choose']>>>;

/** An application whose version never changes. */
export class SteadyApp implements NodeApp {
  #app: AppProcess<BeginningState> | undefined;
  #feeding = false;

  constructor(
    private readonly process: Process,
    private readonly core: Core,
    private readonly records: Records,
    /** The snapshots that it can load. If absent, it cannot save or load. */
    private readonly states?: NodeSnapshots['states'],
  ) {}

  get program(): AppProcess<BeginningState> | undefined {
    return this.#app;
  }

  begin(): void {
    if (this.#follows) this.#start();
  }

  get #follows(): boolean {
    return this.core.state.config.app_follows === true;
  }

  #start(): void {
    this.#app = new AppProcess(this.process, this.core, this.records, this.#host());
    this.#feeding = false;
  }

  #host(): AppHost<BeginningState> {
    const { core, states } = this;
    const { driver, state } = core;
    const { learner } = state;
    return {
      source: {
        committed: () => learner.committed,
        isExecuted: (entry) => wasExecuted(learner, entry),
        isRemembered: (_entry, { id, no }) => lookUpRequest(learner.sessions, id, no).kind === 'executed',
      },
      counts: () => true,
      choose: states && (() => states.choose()),
      mayChooseAgain: (error) =>
        error instanceof JournalError
          ? error.code === 'unreadable'
          : error instanceof Error && errorCode(error) === 'EIO',
      onAttached: (first, reads, beginning) => {
        // The application will not produce these responses again.
        if (beginning !== undefined) driver.dispatch({ type: 'recalled', answers: beginning.answers });
        driver.dispatch({ type: 'app-attached', first, reads });
      },
      onDetached: () => driver.dispatch({ type: 'app-detached', expected: true }),
      onResponse: (entry, value) => driver.dispatch({ type: 'app-response', entry, value }),
      // The core must ignore a duplicate without relying on the stream's check.
      onDuplicateResponse: (entry, value) => driver.dispatch({ type: 'app-response', entry, value }),
      onReadResponse: (ticket, value) => driver.dispatch({ type: 'read-answered', ticket, value }),
      onBusy: () => undefined,
      onLoadFailed: (unloaded) => states?.failed(unloaded),
      onEnded: () => {
        if (this.#follows) driver.dispatch({ type: 'app-failed', reason: 'its application has ended' });
      },
    };
  }

  lead(): void {
    if (this.#app !== undefined) this.#app.feed();
    else if (this.core.state.config.has_app) this.#start();
  }

  follow(): void {
    if (this.#follows) return;
    this.kill();
    this.#app = undefined;
  }

  /** Like the real node, feeds a follower's application with a short delay. */
  wake(): void {
    const app = this.#app;
    if (app === undefined || this.core.state.proposer.term !== undefined) return app?.feed();
    if (this.#feeding) return;
    this.#feeding = true;
    this.process.world.schedule.after(FOLLOWER_FEED_MS, () =>
      this.process.arrive(() => {
        if (this.#app === app) this.#feeding = false;
        app.feed();
      }),
    );
  }

  read(index: Entry, reads: readonly AppRead[]): void {
    this.#app?.read(index, reads);
  }

  reload(): void {
    this.#app?.restart();
  }

  get can_save(): boolean {
    return this.#app?.can_save === true;
  }

  save(entry: Entry, file: string): Promise<SaveResult> {
    return this.#app?.save(entry, file) ?? Promise.reject(new Error('no application is attached'));
  }

  kill(): void {
    this.#app?.kill();
  }
}
