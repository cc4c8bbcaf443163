/**
 * Executes the effects of `state-machine.ts`, and turns their outcomes into events.
 *
 * Invariants:
 *
 * - Steps never nest. An event that an effect causes waits until all effects of that step have run.
 * - Only the latest `save` and `pause` have an outcome, and none has one after `resume`.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Handover } from '../../cluster/members/handover.js';
import type { Peers } from '../../cluster/members/peers.js';
import { nextConfiguration } from '../../cluster/members/plan.js';
import type { NodeSnapshots } from '../../cluster/snapshots/node-snapshots.js';
import { describeError } from '../../common/errors.js';
import type { AgentState } from '../../core/state/state.js';
import type { VersionChange } from '../../core/types/app-version.js';
import { VERSIONS_FORMAT } from '../../core/types/configuration.js';
import type { Event } from '../../core/types/event.js';
import type { AgentIndex, Entry } from '../../core/types/ids.js';
import type { Application } from '../runtime/application.js';
import { awaitSnapshot, type FinalSnapshotOptions } from './final-snapshot.js';
import { closeReport, entryLimit, nextVersion, retainsProcess, step } from './state-machine.js';
import {
  INITIAL_STATE,
  type UpgradeEffect,
  type UpgradeEvent,
  type UpgradeState,
  type View,
} from './state.js';

export interface UpgradeRunnerOptions extends FinalSnapshotOptions {
  readonly state: AgentState;
  readonly view: () => Omit<View, 'now_ms'>;
  readonly application: Pick<Application, 'stopBefore' | 'retain' | 'beforeFinalSnapshot'>;
  readonly snapshots: Pick<NodeSnapshots, 'newest' | 'saveNow' | 'saveBefore'>;
  /** Fetches the final snapshot of a close, preferably from a given member. */
  readonly copy: (entry: Entry, from: AgentIndex) => Promise<void>;
  /** Awaited before that. See `MetadataFields.has_borrowed`. */
  readonly beforeBorrowing: () => Promise<void>;
  /** Stores a member's digests of the responses below `end`. */
  readonly fetchDigests: (from: AgentIndex, end: Entry) => Promise<void>;
  readonly peers: Pick<Peers, 'greetAll'>;
  readonly handover: Pick<Handover, 'forceTransfer' | 'drainCalls'>;
  readonly driver: { dispatch(event: Event): void };
  readonly randomHex: (bytes: number) => string;
}

/** The node's part of a stop. */
export interface StopOptions {
  readonly limit_ms: number;
  readonly is_prompt: boolean;
  /** Awaited before a leader without a successor stops admitting entries. */
  readonly beforeClose?: (() => Promise<void>) | undefined;
}

export class UpgradeRunner {
  readonly #options: UpgradeRunnerOptions;
  #state = INITIAL_STATE;
  readonly #events: UpgradeEvent[] = [];
  #is_stepping = false;
  #is_ended = false;
  #saving: Promise<unknown> | undefined;
  #pausing: Promise<void> | undefined;
  #resumeCalls: (() => void) | undefined;
  #beforeClose: StopOptions['beforeClose'];
  #onExit: (() => void) | undefined;

  constructor(options: UpgradeRunnerOptions) {
    this.#options = options;
  }

  get state(): UpgradeState {
    return this.#state;
  }

  get is_pausing(): boolean {
    return this.#pausing !== undefined;
  }

  poll(): void {
    this.#handle({ type: 'poll' });
  }

  /** Resolves when the node may exit. */
  leave({ limit_ms, is_prompt, beforeClose }: StopOptions): Promise<void> {
    this.#beforeClose = beforeClose;
    return new Promise((resolve) => {
      if (this.#is_ended) return resolve();
      this.#onExit = resolve;
      this.#handle({ type: 'stop', limit_ms, is_prompt });
    });
  }

  /** Takes no further step. */
  end(): void {
    this.#is_ended = true;
    this.#onExit?.();
  }

  #handle(event: UpgradeEvent): void {
    if (this.#is_ended) return;
    this.#events.push(event);
    if (this.#is_stepping) return;
    this.#is_stepping = true;
    // The state includes timestamps, so it becomes stable only if the time does not advance.
    const now_ms = this.#options.now_ms();
    try {
      for (let next = this.#events.shift(); next !== undefined; next = this.#events.shift()) {
        this.#step(next, now_ms);
      }
    } finally {
      this.#is_stepping = false;
    }
  }

  #step(event: UpgradeEvent, now_ms: number): void {
    const { application, peers } = this.#options;
    const before = this.#state;
    const view = { ...this.#options.view(), now_ms };
    const { state, effects } = step(before, event, view);
    this.#state = state;
    application.retain(retainsProcess(state, view));
    application.stopBefore(entryLimit(state));
    for (const effect of effects) this.#execute(effect);
    if (state === before) return;
    const has_new_snapshot = event.type === 'saved';
    if (has_new_snapshot || !isDeepStrictEqual(announcementOf(before), announcementOf(state))) {
      peers.greetAll();
    }
    this.#events.push({ type: 'poll' });
  }

  #execute(effect: UpgradeEffect): void {
    const { snapshots, handover, log } = this.#options;
    switch (effect.type) {
      case 'drain-calls':
        this.#resumeCalls?.();
        this.#resumeCalls = handover.drainCalls(() => this.#handle({ type: 'calls-drained' }));
        return;
      case 'pause':
        return this.#pause(effect.is_final);
      case 'resume':
        return this.#resume();
      case 'save':
        return this.#awaitSave(snapshots.saveNow(effect.answers_from));
      case 'save-final':
        return this.#awaitSave(this.#saveFinal(effect.until_ms, effect.is_required));
      case 'save-before':
        return this.#awaitSave(snapshots.saveBefore(effect.entry).then(() => effect.entry));
      case 'fetch':
        return void this.#fetch(effect.from, effect.saved, effect.end);
      case 'propose':
        return this.propose(effect.change);
      case 'transfer':
        return handover.forceTransfer(effect.to, effect.drains_calls);
      case 'activated': {
        const { version, from, ms } = effect;
        const text = `version ${version} of the application is now active`;
        return log('info', 'version', text, { ms, ...(from !== undefined && { from }) });
      }
      case 'unified': {
        const text = "every member's application now restarts from the state of the leader's";
        return log('info', 'version', text, { from: effect.from });
      }
      case 'warn':
        if (effect.code === 'version-waits') return log('warn', 'version-waits', effect.text);
        return log('warn', 'state-not-saved', effect.text);
      case 'exit':
        return this.#onExit?.();
    }
  }

  #pause(is_final: boolean): void {
    const { driver } = this.#options;
    const pausing = is_final ? this.#beforeClose?.() : undefined;
    this.#pausing = pausing;
    if (pausing === undefined) return driver.dispatch({ type: 'hand-over' });
    void pausing.finally(() => {
      if (this.#pausing !== pausing || this.#is_ended) return;
      this.#pausing = undefined;
      driver.dispatch({ type: 'hand-over' });
      this.poll();
    });
  }

  #resume(): void {
    this.#saving = undefined;
    this.#pausing = undefined;
    this.#resumeCalls?.();
    this.#resumeCalls = undefined;
    this.#options.driver.dispatch({ type: 'lead-on' });
  }

  #awaitSave(saving: Promise<Entry>): void {
    this.#saving = saving;
    const report = (event: UpgradeEvent): void => {
      if (this.#saving === saving) this.#handle(event);
    };
    void saving.then(
      (entry) => report({ type: 'saved', entry }),
      (error: unknown) => report({ type: 'save-failed', reason: describeError(error) }),
    );
  }

  async #saveFinal(until_ms: number, is_required: boolean): Promise<Entry> {
    const { application, snapshots } = this.#options;
    application.beforeFinalSnapshot();
    const saving = snapshots.saveNow();
    // A `save` that waits for another process shows no activity.
    const options = is_required ? { ...this.#options, watchProgress: () => () => true } : this.#options;
    const has_ended = await awaitSnapshot(
      saving.catch(() => undefined),
      until_ms,
      options,
    );
    if (!has_ended) throw new Error('it was not saved in time');
    return saving;
  }

  /** Never rejects. */
  async #fetch(from: AgentIndex, saved: Entry, end: Entry): Promise<void> {
    const { snapshots, copy, beforeBorrowing, fetchDigests, log } = this.#options;
    try {
      if (snapshots.newest < saved) {
        await beforeBorrowing();
        await copy(saved, from);
      }
    } catch (error) {
      log('info', 'state-not-copied', `cannot fetch the final snapshot: ${describeError(error)}`);
    }
    if (snapshots.newest < end) await fetchDigests(from, end);
    this.#handle({ type: 'fetched', end });
  }

  /** Proposes the entry that activates a version. */
  propose(app: VersionChange): void {
    const { state, driver, randomHex } = this.#options;
    const configuration = nextConfiguration(state.learner, randomHex);
    const format = app.from === undefined ? configuration.format : VERSIONS_FORMAT;
    driver.dispatch({ type: 'configure', configuration: { ...configuration, format, app } });
  }
}

/** The part of the state that the other members act on. */
function announcementOf(state: UpgradeState): unknown {
  return [closeReport(state), nextVersion(state), state.failure?.reason];
}
