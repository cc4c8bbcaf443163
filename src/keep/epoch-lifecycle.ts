/**
 * Takes this node through each epoch in which it is the primary: `prepare` obtains the files and checks them
 * out, `start` runs the program on them, possibly several times, and `close` releases them. The state machine
 * decides when, and receives each result as an event.
 *
 * Invariant: all work on the program's files runs one step at a time (`enqueue`). The epoch can end during
 * any `await`, so each step checks afterwards that it is still wanted.
 */
import { closeSync } from 'node:fs';
import { dirname } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type { ReplicationPeers } from '../cluster/program/node/replication-peers.js';
import { describeError } from '../common/errors.js';
import { contentsOf, type LogContents } from './common/log-entries.js';
import { PrimaryEpoch } from './primary/epoch.js';
import type { ProgramEffect, ProgramEvent } from './primary/events.js';
import type { JoinedCluster } from './primary/joined-cluster.js';
import type { LocalFailures } from './primary/local-failures.js';
import { isLeaving } from './primary/state-machine.js';
import type { ProgramState } from './primary/state.js';
import type { DataSettings, ProgramData } from './program-data.js';
import type { EpochEnd } from './program/files/kept-directory.js';
import { StartLock } from './program/locks/start-lock.js';
import type { UnreplicatedFiles } from './program/paths/unreplicated-files.js';
import type { FirstRun } from './program/health/first-run.js';
import type { Program } from './program/process/supervisor.js';
import type { OutputGate } from './proxy/output-gate.js';
import type { Stats } from './stats.js';

/** The interval between attempts to complete the checkout. */
const CHECKOUT_POLL_MS = 10;

export interface LifecycleOptions extends DataSettings {
  readonly ignored: readonly string[];
  readonly fronts: readonly { readonly port: number }[];
}

/** The components of this node, and its state machine. */
export interface LifecycleNode {
  readonly stats: Stats;
  readonly data: ProgramData;
  readonly program: Program;
  readonly failures: LocalFailures;
  readonly unreplicated: UnreplicatedFiles;
  readonly first_run: FirstRun;
  readonly gate: OutputGate;
  readonly state: () => ProgramState;
  readonly dispatch: (event: ProgramEvent) => void;
  readonly isStopping: () => boolean;
  /** Sends this node's state to the other members. */
  readonly publish: () => void;
}

type Preparation = Extract<ProgramEffect, { type: 'prepare' }>;

export class EpochLifecycle {
  readonly #options: LifecycleOptions;
  readonly #node: LifecycleNode;
  readonly #lock: StartLock;
  #epoch: PrimaryEpoch | undefined;
  #closed: Promise<void> = Promise.resolve();
  /** Counts preparations and ended epochs. A preparation stops when this changes. */
  #generation = 0;
  #work: Promise<void> = Promise.resolve();

  constructor(options: LifecycleOptions, node: LifecycleNode) {
    const { run } = options;
    const { data, program } = node;
    const ports = options.fronts.map(({ port }) => port);
    this.#options = options;
    this.#node = node;
    this.#lock = new StartLock({ directory: data.directory, program, run, ports });
  }

  /** The current epoch, or the last one until its program has exited. */
  get epoch(): PrimaryEpoch | undefined {
    return this.#epoch;
  }

  /** Resolves when the last epoch has released its files. */
  get closed(): Promise<void> {
    return this.#closed;
  }

  /** Resolves when the work that has been enqueued so far is done. */
  get drained(): Promise<void> {
    return this.#work;
  }

  get #contents(): LogContents {
    return contentsOf(this.#node.state().epochs);
  }

  /** Results in `prepared` or `unprepared`, unless the epoch ends first. */
  prepare(cluster: JoinedCluster, preparation: Preparation): void {
    this.#generation++;
    const generation = this.#generation;
    const isWanted = (): boolean => !this.#node.isStopping() && generation === this.#generation;
    this.enqueue(() => this.#prepare(cluster, preparation, isWanted));
  }

  /** Results in `ended` when the program has exited, or if it cannot start. */
  start(): void {
    this.enqueue(() => this.#start());
  }

  /** Stops the preparation or the capture of an epoch that has ended. */
  abort(): void {
    this.#generation++;
    this.#epoch?.capture.stop();
    // Releases the start lock once any preparation has ended.
    this.enqueue(() => Promise.resolve());
  }

  enqueue(work: () => Promise<void>): void {
    this.#work = this.#work
      .then(work)
      .catch((error: unknown) => this.#options.log('error', 'keep-failed', describeError(error)))
      .then(() => {
        if (this.#node.state().primary === undefined) this.#lock.leave();
      });
  }

  async #prepare(
    { peers }: JoinedCluster,
    { epoch: number, is_first }: Preparation,
    isWanted: () => boolean,
  ): Promise<void> {
    if (!isWanted()) return;
    this.close('superseded');
    if (this.#node.failures.restart_limit.problem !== undefined) {
      this.#node.dispatch({ type: 'unprepared', epoch: number });
      return;
    }
    try {
      // A leader of 1.1.0 promotes a node while an absent member keeps the log at an earlier format.
      while (isWanted() && peers.raiseFormat() !== undefined) await pause(CHECKOUT_POLL_MS);
      if (!isWanted()) return;
      // The first copy of a directory is made while the user's own process may still be serving from it.
      const is_free = await this.#lock.becomesFree(isWanted, is_first ? [] : undefined);
      if (!is_free) return;
      while (isWanted() && !(await this.#node.data.checkOut(number))) {
        await pause(CHECKOUT_POLL_MS);
      }
      if (!isWanted()) return;
      this.#epoch = this.#newEpoch(number, peers);
      this.#node.data.record('running');
      this.#node.failures.preparation = undefined;
      this.#node.dispatch({ type: 'prepared', epoch: number });
    } catch (error) {
      this.#node.failures.preparation = describeError(error);
      this.#options.log('error', 'keep-failed', this.#node.failures.preparation);
      if (isWanted()) this.#node.dispatch({ type: 'unprepared', epoch: number });
    }
  }

  #newEpoch(number: number, peers: ReplicationPeers): PrimaryEpoch {
    const { replica_dir, run, log } = this.#options;
    const isCurrent = (): boolean => this.#node.state().primary?.epoch === number;
    const onLost = (error: unknown): void => {
      if (!isCurrent()) return;
      this.#node.failures.lost_epochs.note(describeError(error));
      const { restart_limit } = this.#node.failures;
      restart_limit.onLostEpoch(describeError(error), this.#node.data.set_aside_copies);
      if (restart_limit.problem !== undefined) log('error', 'keep-failed', restart_limit.problem);
      this.#node.dispatch({ type: 'lost-track' });
    };
    const whyHeld = async (): Promise<string | undefined> => {
      // The user's own process may still be serving from the directory, so the first copy is not committed
      // before it exits.
      const is_first_copy = this.#contents === 'empty' && this.#node.state().primary?.stage === 'confirming';
      const reason = is_first_copy ? await this.#node.data.earlier_instance.whyRunning() : undefined;
      return reason && `the files are copied, but ${reason}`;
    };
    const hasOutput = (): boolean => !this.#node.gate.is_empty || isLeaving(this.#node.state());
    const hasLeft = (): boolean => this.#node.state().primary?.stage === 'left';
    const capture = {
      control: this.#node.data.control,
      program: this.#node.program,
      hasOutput,
      hasLeft,
      whyHeld,
      isReplicated: () => this.#contents === 'directory',
      attachments: peers.attachments,
      data_dir: dirname(replica_dir),
      onLost,
      log,
    };
    return new PrimaryEpoch({
      number,
      capture,
      run,
      log,
      program: this.#node.program,
      isRunning: () =>
        isCurrent() &&
        this.#node.state().primary?.stage === 'running' &&
        this.#node.program.pid !== undefined,
      beforeServing: () => this.#node.first_run.noteServing(peers.is_only_voter),
    });
  }

  /** Releases the files of the current epoch, whose program must have exited. */
  close(end: EpochEnd): void {
    const epoch = this.#epoch;
    if (epoch === undefined) return;
    this.#epoch = undefined;
    epoch.ended();
    this.#closed = this.#node.data.endEpoch(end).catch((error: unknown) => {
      this.#options.log(
        'error',
        'keep-failed',
        `cannot release the program's files: ${describeError(error)}`,
      );
    });
  }

  async #start(): Promise<void> {
    const { run, fronts, log } = this.#options;
    const epoch = this.#epoch;
    const isWanted = (): boolean =>
      this.#node.state().primary?.epoch === epoch?.number && this.#node.state().primary?.stage === 'running';
    const is_free = await this.#lock.becomesFree(isWanted).catch((error: unknown) => {
      log('error', 'keep-failed', describeError(error));
    });
    const lock = is_free === true ? this.#lock.take() : undefined;
    if (lock === undefined || epoch === undefined) {
      this.#node.dispatch({ type: 'ended' });
      return;
    }
    this.#node.stats.started();
    this.#node.unreplicated.started(
      this.#node.state().primary?.is_first === true,
      this.#node.data.former_directory,
    );
    log('info', 'keep-starts', `starting ${run}`, { epoch: epoch.number });
    epoch.started({
      ports: fronts.map(({ port }) => port),
      timeout_ms: this.#node.failures.start_timeout_ms,
      onChange: () => {
        // During an orderly stop, the program could still acknowledge writes.
        if (epoch.health?.refusal !== undefined) this.#node.program.kill();
        if (epoch.awaits_poll) this.#node.dispatch({ type: 'timer', timer: 'poll' });
        else this.#node.publish();
      },
    });
    const onEnded = (exit: string): void => {
      const refusal = epoch.health?.refusal;
      epoch.ended();
      this.#node.unreplicated.ended();
      const reason = refusal === undefined ? exit : `was killed: ${refusal}`;
      if (!this.#node.isStopping() && isWanted()) log('warn', 'keep-ended', `${run} ${reason}`);
      this.#node.dispatch({ type: 'ended' });
    };
    await this.#node.program.start(lock, onEnded, () => closeSync(lock));
  }
}
