import { assertStep, priorStateOf } from '../../../src/keep/primary/invariants.js';
import { parseResponse, formatChunk } from '../../../src/keep/common/log-entries.js';
import { mutants } from '../../../tools/mutants/switches.js';
import { Violation } from '../../support/violation.js';
import type { ScheduledEvent } from '../../system/simulator/world/schedule.js';
import type { ModelReplica } from './replica.js';
import { writeChange, type Message } from './checker.js';
import type { Log } from './log.js';
import { Program, type Machine, type Environment } from './machine.js';
import { PAUSE_AFTER_MS, newProgramState } from '../../../src/keep/primary/state.js';
import { IDLE_GRACE_MS } from '../../../src/keep/primary/cycle.js';
import { step } from '../../../src/keep/primary/state-machine.js';
import type { ProgramEffect, ProgramEvent, ProgramTimer } from '../../../src/keep/primary/events.js';

export interface World extends Environment {
  readonly log: Log;
  /** Whether the program's changes are so large that they are logged as attachments. */
  readonly has_large_writes?: boolean;
  /** Calls `onComplete` when the data of a chunk has reached a majority. By default, that takes no time. */
  transferChunk?(from: number, onComplete: () => void): void;
  nextSession(): number;
}

/** The state of the node that outlasts its process. */
export interface NodeState {
  readonly machine: Machine;
  readonly replica: ModelReplica;
  readonly is_cut: boolean;
  readonly is_blocked: boolean;
  readonly flush_ms: number;
}

/** Anything shorter is a rounding error of the virtual time. */
const MIN_PAUSE_MS = 1e-6;

/** A capture waits this long for the local replica, and then reports a partial cut. */
const APPLY_MS = 50;

/** Output that was read from the program and is buffered. */
interface Waiting {
  readonly no: number;
  readonly at_ms: number;
  readonly message: Message;
}

/** One run of a node's process. It executes the effects of the state machine, with random delays. */
export class Incarnation {
  readonly state;
  session = 0;
  program: Program | undefined;
  #is_over = false;
  readonly #timers = new Map<ProgramTimer, ScheduledEvent>();
  #waiting: Waiting[] = [];
  #output = 0;
  /** Whether the proxy connects clients to the program. */
  #is_connected = false;
  #preparation = 0;
  /** The number of replicated commits, and the changeset found after them. */
  #confirmed = 0;
  #found = { upto: 0, chunks: [''] };
  /** The number of commits at the last capture. */
  #captured = 0;
  /** The last epoch whose program was started here. */
  #started = 0;
  /** The latest epoch that the log has reported to this node. */
  #reported_epoch = 0;
  /** The end of the time for which its confirmations allow the program to run. */
  #confirmed_until = 0;
  /** Whether the last capture found the program idle. */
  #is_idle = false;
  /** When the local replica will have the last changeset. */
  #applied_ms = 0;
  #pause_began_ms = 0;

  constructor(
    private readonly world: World,
    private readonly node: NodeState,
  ) {
    this.state = newProgramState(node.machine.index);
    this.renewSession();
  }

  get is_cut(): boolean {
    return this.node.is_cut || this.node.is_blocked;
  }

  /** How long the oldest output has been buffered. */
  get longest_wait_ms(): number {
    const { now_ms } = this.world.schedule;
    return now_ms - (this.#waiting[0]?.at_ms ?? now_ms);
  }

  get paused_ms(): number {
    return this.state.primary?.is_paused === true ? this.world.schedule.now_ms - this.#pause_began_ms : 0;
  }

  /** Ends the process. The program exits after a delay, which is sometimes long. */
  end(is_power_failure: boolean): void {
    const { random, schedule } = this.world;
    this.#is_over = true;
    const { program } = this;
    if (program === undefined) return;
    const late_ms = random.chance(0.2) ? random.between(50, 2_000) : random.between(0, 15);
    if (is_power_failure) program.end();
    else schedule.after(late_ms, () => program.end());
  }

  renewSession(): void {
    this.session = this.world.nextSession();
    this.handle({ type: 'session', session: this.session });
  }

  handle(event: ProgramEvent): void {
    if (this.#is_over) return;
    const { schedule, checker: checker, trace } = this.world;
    const prior = priorStateOf(this.state);
    const effects = step(this.state, event);
    try {
      assertStep(prior, event, this.state, effects);
    } catch (error) {
      checker.false_assertion ??= new Violation('assertion', String(error));
    }
    if (event.type !== 'members' || effects.length > 0) {
      trace?.(
        `${schedule.now_ms.toFixed(1)} node ${this.state.node} ${JSON.stringify(event)} → ${JSON.stringify(effects)}`,
      );
    }
    if (event.type === 'captured' && effects.some(({ type }) => type === 'promote')) this.#expectEmpty();
    if (event.type === 'crash' && effects.some(({ type }) => type === 'promote')) this.#expectAbrupt(effects);
    for (const effect of effects) this.#execute(effect);
    const { program } = this;
    const is_kept = program === undefined || program.is_killed || program.epoch >= this.#reported_epoch;
    checker.expect(
      is_kept,
      'R6',
      () => `epoch ${program?.epoch} has ended on this node, but its program still runs`,
    );
  }

  /** Schedules `run`, unless the process ends first. */
  later(after_ms: number, run: () => void): ScheduledEvent {
    const event = this.world.schedule.after(after_ms, () =>
      this.#whenRunning(() => {
        if (!event.cancelled) run();
      }),
    );
    return event;
  }

  /** Calls `run` now, or at the end of a pause of the machine. */
  #whenRunning(run: () => void): void {
    const { schedule } = this.world;
    const paused_ms = (this.node.machine.paused_until ?? 0) - schedule.now_ms;
    if (paused_ms > MIN_PAUSE_MS) schedule.after(paused_ms, () => this.#whenRunning(run));
    else if (!this.#is_over) run();
  }

  #execute(effect: ProgramEffect): void {
    const { random, counters } = this.world;
    switch (effect.type) {
      case 'prepare':
        return this.#prepare(effect.epoch, effect.is_first, ++this.#preparation);
      case 'start':
        return this.#start();
      case 'pause':
        this.#pause_began_ms = this.world.schedule.now_ms;
        if (this.program?.state === 'runs') this.program.state = 'paused';
        return counters.add('programs paused');
      case 'resume':
        if (this.program?.state === 'paused') this.program.state = 'runs';
        return;
      case 'kill':
      case 'stop':
        return this.#endProgram(effect.type === 'kill');
      case 'capture':
        this.later(random.between(0, 0.3), () => this.#capture(effect.request_id));
        return;
      case 'check-epoch':
        return this.#request(effect.request_id, effect.text, true);
      case 'promote':
        return this.#request(effect.request_id, effect.text, false);
      case 'send': {
        const { epoch, no, chunk, is_last, request_id } = effect;
        const content = this.#found.chunks[chunk] ?? '';
        const submit = (): void =>
          this.#request(request_id, formatChunk({ epoch, no, is_last, content }), false);
        return this.world.transferChunk ? this.world.transferChunk(this.state.node, submit) : submit();
      }
      case 'confirmed':
        this.#confirmed = this.#found.upto;
        // The other voters suffice for a commit, but the local replica reads an attachment only after its file
        // and its directory are flushed.
        if (this.world.has_large_writes === true) {
          this.#applied_ms = this.world.schedule.now_ms + 2 * this.node.flush_ms;
        }
        return;
      case 'release':
        return this.#release(effect.upto);
      case 'disconnect':
        return this.#disconnect();
      case 'set-timer': {
        const { timer, after_ms } = effect;
        this.#clear(timer);
        if (timer === 'idle') counters.add('idle cycles');
        const wait_ms = timer === 'idle' ? random.between(0, after_ms) : after_ms;
        this.#timers.set(
          timer,
          this.later(wait_ms, () => this.handle({ type: 'timer', timer })),
        );
        return;
      }
      case 'clear-timer':
        return this.#clear(effect.timer);
    }
  }

  #clear(timer: ProgramTimer): void {
    const event = this.#timers.get(timer);
    if (event !== undefined) event.cancelled = true;
  }

  /* --- the program --- */

  #prepare(epoch: number, is_first: boolean, preparation: number): void {
    const { machine, replica } = this.node;
    this.later(this.world.random.between(1, 20), () => {
      if (preparation !== this.#preparation) return;
      if (machine.listener !== undefined && !mutants.earlier_program_stays) {
        this.world.counters.add('waits for an earlier program');
        if (this.world.random.chance(0.02)) return this.handle({ type: 'unprepared', epoch });
        return this.#prepare(epoch, is_first, preparation);
      }
      if (!is_first) machine.file = { commits: [...replica.commits] };
      this.#confirmed = is_first ? 0 : replica.commits.length;
      this.handle({ type: 'prepared', epoch });
    });
  }

  #start(): void {
    const { world, state } = this;
    const { machine } = this.node;
    const epoch = state.primary?.epoch ?? 0;
    if (this.#started !== epoch) world.checker.started(epoch, machine.file.commits);
    else world.counters.add('restarts within an epoch');
    this.#started = epoch;
    this.#is_connected = true;
    machine.proxy = (program) => this.#onOutput(program);
    machine.sendInput = (program, has_bytes) => {
      const is_open = !this.#is_over && this.#is_connected && program === this.program;
      if (is_open) this.handle({ type: 'input', has_bytes });
      return is_open;
    };
    // The program exits if the port is in use.
    if (machine.listener !== undefined) this.later(1, () => this.handle({ type: 'ended' }));
    else this.program = new Program(world, machine, epoch);
  }

  /** The program may still commit and write output until it exits. */
  #endProgram(is_killed: boolean): void {
    const { program } = this;
    if (program === undefined) return;
    program.is_killed = is_killed;
    this.later(this.world.random.between(0, 15), () => this.fail(program));
  }

  /** The program exits, on request or by itself. */
  fail(program = this.program): void {
    if (program === undefined || program.state === 'gone') return;
    program.end();
    if (this.program === program) this.program = undefined;
    this.handle({ type: 'ended' });
  }

  /** Checks that a switchover leaves no unreplicated commit. */
  #expectEmpty(): void {
    const { counters, checker: checker } = this.world;
    const { length } = this.node.machine.file.commits;
    counters.add('switchovers completed');
    checker.expect(
      length === this.#confirmed,
      'move',
      () => `${length - this.#confirmed} commits are not replicated`,
    );
  }

  /** Checks that an abrupt switchover gives the program no chance to save, and replicates nothing more. */
  #expectAbrupt(effects: readonly ProgramEffect[]): void {
    const { counters, checker } = this.world;
    counters.add('abrupt switchovers');
    if (this.node.machine.file.commits.length > this.#confirmed) {
      counters.add('abrupt switchovers with unreplicated commits');
    }
    const types = effects.map(({ type }) => type).filter((type) => !type.endsWith('-timer'));
    checker.expect(
      /^disconnect,(kill,)?promote$/.test(types.join()),
      'crash',
      () => `an abrupt switchover has the effects ${types.join()}`,
    );
  }

  /* --- output and commits --- */

  #onOutput(program: Program): void {
    const { random, schedule, checker: checker } = this.world;
    const overdue_ms = schedule.now_ms - this.#confirmed_until;
    const is_confirmed = this.#is_over || program.is_killed || overdue_ms <= 0;
    checker.expect(
      is_confirmed,
      'pause',
      () => `a program runs though the confirmation of its epoch expired ${overdue_ms} ms ago`,
    );
    schedule.after(random.between(0, 1), () => this.#read(program));
  }

  /** Reads the output of the program to which the proxy is connected. */
  #read(program: Program): void {
    const is_mine = program === this.program || mutants.earlier_program_stays;
    while (!this.#is_over && this.#is_connected && is_mine) {
      const message = program.unread.shift();
      if (message === undefined) return;
      const no = ++this.#output;
      const bytes = message.is_end ? 0 : 100;
      this.#waiting.push({ no, at_ms: this.world.schedule.now_ms, message });
      this.handle({ type: 'output', no, bytes });
    }
  }

  #release(upto: number): void {
    const epoch = this.state.primary?.epoch ?? 0;
    for (;;) {
      const next = this.#waiting[0];
      if (next === undefined || next.no > upto) return;
      this.#waiting.shift();
      this.world.checker.released(next.message, epoch, this.node.machine.index);
    }
  }

  #disconnect(): void {
    const { counters, log } = this.world;
    if (this.#waiting.length > 0) counters.add('epochs ended with buffered output');
    if (log.epochs.epoch > this.state.last_primary_epoch) counters.add('epochs ended by another');
    this.#waiting = [];
    this.#is_connected = false;
  }

  /** Captures the current commits as a changeset of one or more chunks. The program keeps running. */
  #capture(request_id: number): void {
    const { random } = this.world;
    const { commits } = this.node.machine.file;
    this.#is_idle = false;
    if (this.world.schedule.now_ms < this.#applied_ms) {
      this.#captured = -1;
      this.later(APPLY_MS, () =>
        this.handle({ type: 'captured', request_id, chunks: 0, is_latest: false, is_partial: true }),
      );
      return;
    }
    if (this.state.primary?.stage === 'running' && random.chance(0.05)) {
      this.world.counters.add('captures that were blocked');
      this.later(random.between(0, 20), () =>
        this.handle({ type: 'captured', request_id, chunks: 'blocked', is_latest: false }),
      );
      return;
    }
    if (random.chance(0.05)) {
      this.world.counters.add('captures that only staged data');
      this.#captured = -1;
      this.#found = { upto: this.#confirmed, chunks: [''] };
      const chunks = random.integer(0, 1);
      const is_large = this.world.has_large_writes === true;
      this.later(random.between(0, 5), () =>
        this.handle({ type: 'captured', request_id, chunks, is_latest: false, is_partial: true, is_large }),
      );
      return;
    }
    const upto = commits.length;
    this.#captured = upto;
    this.#is_idle = upto === this.#confirmed && this.#waiting.length === 0;
    if (this.#is_idle) this.#watch();
    const report = (chunks: number): void => {
      const is_large = this.world.has_large_writes === true;
      const isLatest = (): boolean => this.node.machine.file.commits.length === upto;
      this.later(random.between(0, 0.3), () =>
        this.handle({
          type: 'captured',
          request_id,
          chunks,
          is_latest: isLatest(),
          is_idle: this.#is_idle,
          is_large,
        }),
      );
    };
    if (upto === this.#confirmed) return report(0);
    const text = writeChange(this.#confirmed, commits.slice(this.#confirmed));
    const chunks = [text];
    while (random.chance(0.15)) {
      const last = chunks.pop() ?? '';
      const cut = random.integer(0, last.length);
      chunks.push(last.slice(0, cut), last.slice(cut));
    }
    this.#found = { upto, chunks };
    report(chunks.length);
  }

  #watch(): void {
    const { machine } = this.node;
    machine.watch = () => {
      machine.watch = undefined;
      this.world.counters.add('commits that ended an idle period');
      this.later(this.world.random.between(0, 1), () => this.handle({ type: 'changed' }));
    };
  }

  #request(request_id: number, text: string, is_read: boolean): void {
    this.world.log.request(this, text, is_read, (response) =>
      this.#whenRunning(() => this.#onResponse(request_id, response)),
    );
  }

  #onResponse(request_id: number, response: string | undefined): void {
    if (response === undefined) return this.handle({ type: 'failed', request_id });
    const parsed = parseResponse(response);
    if (parsed?.type === 'superseded') this.#reported_epoch = Math.max(this.#reported_epoch, parsed.epoch);
    else {
      const limit_ms = PAUSE_AFTER_MS + (this.#is_idle ? IDLE_GRACE_MS : 0);
      this.#confirmed_until = Math.max(this.#confirmed_until, this.world.schedule.now_ms + limit_ms);
    }
    const is_latest = this.node.machine.file.commits.length === this.#captured;
    this.handle({ type: 'answered', request_id, answer: response, is_latest });
  }
}
