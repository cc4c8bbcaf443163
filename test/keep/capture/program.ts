import { spawn, type ChildProcess } from 'node:child_process';
import { closeSync, openSync, readSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { ProcessTree } from '../../../src/process/process-tree.js';
import { allProcesses } from '../../../src/process/processes.js';
import { sleep } from './interceptor.js';
import type { Effect, Oracle } from './oracle.js';
import type { ActorPlan } from './plan.js';
import { pythonCommand } from './python.js';

/** Why an actor is blocked on its control FIFO. */
type Wait = 'gate' | 'response' | 'command';

type JournalRecord = { readonly actor: number } & (
  | { readonly type: 'begin'; readonly effect: Effect }
  | { readonly type: 'end'; readonly has_failed: boolean }
  | { readonly type: 'wait'; readonly reason: Wait }
  | { readonly type: 'done' | 'unsupported'; readonly kind: string }
  | { readonly type: 'error'; readonly text: string }
);

/** Far more than any step needs on a loaded machine. */
export const TIMEOUT_MS = 30_000;
const POLL_MS = { min: 0.05, max: 1 };

export interface ProgramOptions {
  readonly plans: readonly ActorPlan[];
  /** The working directory, and one for the journal and the FIFOs. */
  readonly top: string;
  readonly scratch: string;
  readonly oracle: Oracle;
  readonly trace: (line: string) => void;
}

/** Runs program/main.py. The control is synchronous, so that it works between two system calls of the capture. */
export class Program {
  readonly #options: ProgramOptions;
  readonly #child: ChildProcess;
  readonly #tree: ProcessTree;
  readonly #journal: number;
  readonly #controls = new Map<number, number>();
  readonly #buffer = Buffer.allocUnsafe(65_536);
  #partial_line = '';
  #position = 0;
  readonly waits = new Map<number, Wait>();
  /** The kinds of change that have succeeded. */
  readonly kinds = new Set<string>();
  /** The processes, while they are paused. */
  paused: readonly number[] | undefined;
  /** An actor's failure. `now` does not throw it, because the capture would catch it. */
  error: Error | undefined;

  constructor(options: ProgramOptions) {
    const { plans, top, scratch } = (this.#options = options);
    this.#journal = openSync(join(scratch, 'journal'), 'w+');
    const older = allProcesses();
    const [file, args] = pythonCommand('main.py');
    const stdio = ['ignore', 'ignore', 'inherit'] as const;
    this.#child = spawn(file, [...args, scratch, JSON.stringify(plans)], {
      cwd: top,
      detached: true,
      stdio: [...stdio],
    });
    this.#tree = new ProcessTree({ roots: [this.#child.pid!], older });
  }

  get pids(): number[] {
    return this.#tree.scan().map(({ pid }) => pid);
  }

  /** Passes the new records of the journal to the oracle, and returns the current instant. */
  now(): number {
    for (let length; (length = readSync(this.#journal, this.#buffer)) > 0;) {
      const lines = (this.#partial_line + this.#buffer.toString('latin1', 0, length)).split('\n');
      this.#partial_line = lines.pop()!;
      for (const line of lines) {
        this.#options.trace(`${this.#position} ${line}`);
        this.#handle(JSON.parse(line) as JournalRecord, this.#position++);
      }
      if (length < this.#buffer.length) break;
    }
    return this.#position;
  }

  #handle(record: JournalRecord, position: number): void {
    const { oracle } = this.#options;
    if (record.type === 'begin') oracle.begin(record.actor, position, record.effect);
    else if (record.type === 'end') oracle.end(record.actor, position, record.has_failed);
    else if (record.type === 'wait') this.waits.set(record.actor, record.reason);
    else if (record.type === 'done') this.kinds.add(record.kind);
    else if (record.type === 'error') {
      this.error ??= new Error(`actor ${record.actor} failed: ${record.text}`);
    }
  }

  /** Continues a waiting actor. `message` is a number of gates or a command. */
  send(actor: number, message: string): void {
    if (!this.#controls.has(actor)) {
      this.#controls.set(actor, openSync(join(this.#options.scratch, `control-${actor}`), 'r+'));
    }
    this.waits.delete(actor);
    writeSync(this.#controls.get(actor)!, message);
  }

  /** Blocks until the actor waits. Returns undefined after the timeout. */
  join(actor: number, timeout_ms = TIMEOUT_MS): Wait | undefined {
    const end_ms = performance.now() + timeout_ms;
    for (let poll_ms = POLL_MS.min; ; poll_ms = Math.min(2 * poll_ms, POLL_MS.max)) {
      this.now();
      if (this.waits.has(actor) || this.error !== undefined || performance.now() >= end_ms) break;
      sleep(poll_ms);
    }
    return this.waits.get(actor);
  }

  setPaused(is_paused: boolean): void {
    if (is_paused === (this.paused !== undefined)) return;
    this.#options.trace(is_paused ? 'SIGSTOP' : 'SIGCONT');
    if (is_paused) this.#tree.suspend();
    else this.#tree.resume();
    this.paused = is_paused ? this.#tree.members.map(({ pid }) => pid) : undefined;
  }

  async kill(): Promise<void> {
    this.paused = undefined;
    const end_ms = performance.now() + TIMEOUT_MS;
    while (this.#tree.kill() && performance.now() < end_ms) await pause(1);
  }

  close(): void {
    for (const fd of [this.#journal, ...this.#controls.values()]) closeSync(fd);
  }
}
