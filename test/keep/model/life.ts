import { parseResponse, formatChunk } from '../../../src/keep/common/log-entries.js';
import {
  FREEZE_MS,
  newProgramState,
  step,
  type ProgramEffect,
  type ProgramEvent,
  type ProgramTimer,
} from '../../../src/keep/primary/state-machine.js';
import { mutants } from '../../../tools/mutants/switches.js';
import type { ScheduledEvent } from '../../simulator/world/schedule.js';
import type { Copy } from './copy.js';
import { writeChange, type Message } from './judge.js';
import type { Log } from './log.js';
import { Program, type Machine, type Surroundings } from './machine.js';

export interface World extends Surroundings {
  readonly log: Log;
  nextSession(): number;
}

/** What a life needs of its node. */
export interface Place {
  readonly machine: Machine;
  readonly copy: Copy;
  readonly is_cut: boolean;
}

/** What was read from a program and waits. */
interface Waiting {
  readonly no: number;

  readonly message: Message;
}

/** One life of a node's process. It carries out the effects of a holder, in a world in which everything takes its time. */
export class Life {
  readonly holder;
  session = 0;
  program: Program | undefined;
  #is_over = false;
  readonly #timers = new Map<ProgramTimer, ScheduledEvent>();
  #waiting: Waiting[] = [];
  #output = 0;
  /** Whether the front connects clients to the program. */
  #is_heard = false;
  #preparation = 0;
  /** Commits of the file that the log has, and what was found behind them. */
  #confirmed = 0;
  #found = { upto: 0, parts: [''] };
  /** How many there were at the last look. */
  #looked = 0;
  /** The epoch whose program was started here last. */
  #started = 0;
  /** The latest epoch that the log has named to this node, and when it last said that one lasts. */
  #heard_epoch = 0;
  #heard_at = 0;

  constructor(
    private readonly world: World,
    private readonly place: Place,
  ) {
    this.holder = newProgramState(place.machine.index);
    this.renewSession();
  }

  get is_cut(): boolean {
    return this.place.is_cut;
  }

  /** The program ends with it, though not at once, and now and then much later. */
  end(isPowerFailure: boolean): void {
    const { random, schedule } = this.world;
    this.#is_over = true;
    const { program } = this;
    if (program === undefined) return;
    const late_ms = random.chance(0.2) ? random.between(50, 2_000) : random.between(0, 15);
    if (isPowerFailure) program.end();
    else schedule.after(late_ms, () => program.end());
  }

  renewSession(): void {
    this.session = this.world.nextSession();
    this.handle({ type: 'session', session: this.session });
  }

  handle(event: ProgramEvent): void {
    if (this.#is_over) return;
    const { schedule, judge, trace } = this.world;
    const effects = step(this.holder, event);
    if (event.type !== 'members' || effects.length > 0)
      trace?.(
        `${schedule.now_ms.toFixed(1)} node ${this.holder.node} ${JSON.stringify(event)} → ${JSON.stringify(effects)}`,
      );
    if (event.type === 'polled' && effects.some(({ type }) => type === 'call')) this.#expectEmpty();
    for (const effect of effects) this.#execute(effect);
    const { program } = this;
    const isKept = program === undefined || program.is_condemned || program.epoch >= this.#heard_epoch;
    judge.expect(isKept, 'R6', () => `epoch ${program?.epoch} is over here, and its program goes on`);
  }

  /** Runs it after that time, if this life lasts. */
  later(after_ms: number, run: () => void): ScheduledEvent {
    return this.world.schedule.after(after_ms, () => {
      if (!this.#is_over) run();
    });
  }

  #execute(effect: ProgramEffect): void {
    const { random, counters } = this.world;
    switch (effect.type) {
      case 'prepare':
        return this.#prepare(effect.epoch, effect.is_first, ++this.#preparation);
      case 'start':
        return this.#start();
      case 'freeze':
        if (this.program?.state === 'runs') this.program.state = 'frozen';
        return counters.add('programs frozen');
      case 'thaw':
        if (this.program?.state === 'frozen') this.program.state = 'runs';
        return;
      case 'kill':
      case 'stop':
        return this.#endProgram(effect.type === 'kill');
      case 'poll':
        this.later(random.between(0, 0.3), () => this.#poll(effect.ask));
        return;
      case 'ask':
        return this.#request(effect.ask, effect.text, true);
      case 'call':
        return this.#request(effect.ask, effect.text, false);
      case 'send': {
        const { epoch, no, part, is_last, ask } = effect;
        const content = this.#found.parts[part] ?? '';
        return this.#request(ask, formatChunk({ epoch, no, is_last, content }), false);
      }
      case 'confirmed':
        this.#confirmed = this.#found.upto;
        return;
      case 'release':
        return this.#release(effect.upto);
      case 'disconnect':
        return this.#silence();
      case 'set-timer': {
        const { timer, after_ms } = effect;
        this.#clear(timer);
        this.#timers.set(
          timer,
          this.later(after_ms, () => this.handle({ type: 'timer', timer })),
        );
        return;
      }
      case 'clear-timer':
        return this.#clear(effect.timer);
    }
  }

  #clear(timer: ProgramTimer): void {
    const appointment = this.#timers.get(timer);
    if (appointment !== undefined) appointment.cancelled = true;
  }

  /* --- the program --- */

  #prepare(epoch: number, is_first: boolean, preparation: number): void {
    const { machine, copy } = this.place;
    this.later(this.world.random.between(1, 20), () => {
      if (preparation !== this.#preparation) return;
      if (machine.listener !== undefined && !mutants.earlier_program_stays) {
        this.world.counters.add('waits for an earlier program');
        if (this.world.random.chance(0.02)) return this.handle({ type: 'unprepared', epoch });
        return this.#prepare(epoch, is_first, preparation);
      }
      if (!is_first) machine.file = { commits: [...copy.commits] };
      this.#confirmed = is_first ? 0 : copy.commits.length;
      this.handle({ type: 'prepared', epoch });
    });
  }

  #start(): void {
    const { world, holder } = this;
    const { machine } = this.place;
    const epoch = holder.primary?.epoch ?? 0;
    if (this.#started !== epoch) world.judge.started(epoch, machine.file.commits);
    else world.counters.add('programs started again in their epoch');
    this.#started = epoch;
    this.#is_heard = true;
    machine.front = (program) => this.#hear(program);
    // Who can't have the port ends.
    if (machine.listener !== undefined) this.later(1, () => this.handle({ type: 'ended' }));
    else this.program = new Program(world, machine, epoch);
  }

  /** Until it is gone it may still commit and speak. */
  #endProgram(isKilled: boolean): void {
    const { program } = this;
    if (program === undefined) return;
    program.is_condemned = isKilled;
    this.later(this.world.random.between(0, 15), () => this.fail(program));
  }

  /** The program ends, whether it was told to or not. */
  fail(program = this.program): void {
    if (program === undefined || program.state === 'gone') return;
    program.end();
    if (this.program === program) this.program = undefined;
    this.handle({ type: 'ended' });
  }

  /** A program that was moved has left nothing behind. */
  #expectEmpty(): void {
    const { counters, judge } = this.world;
    const { length } = this.place.machine.file.commits;
    counters.add('programs that have left');
    judge.expect(length === this.#confirmed, 'move', () => `${length - this.#confirmed} commits stay behind`);
  }

  /* --- what it says and commits --- */

  #hear(program: Program): void {
    const { random, schedule, judge } = this.world;
    const silent_ms = schedule.now_ms - this.#heard_at;
    const isSure = this.#is_over || program.is_condemned || silent_ms <= FREEZE_MS;
    judge.expect(
      isSure,
      'freeze',
      () => `a program runs though its epoch was last confirmed ${silent_ms} ms ago`,
    );
    schedule.after(random.between(0, 1), () => this.#read(program));
  }

  /** Reads what a program has written, if it is the one to whom the front has connected. */
  #read(program: Program): void {
    const { schedule } = this.world;
    const isMine = program === this.program || mutants.earlier_program_stays;
    while (!this.#is_over && this.#is_heard && isMine) {
      const message = program.unread.shift();
      if (message === undefined) return;
      message.read_at = schedule.now_ms;
      const no = ++this.#output;
      const bytes = message.is_end ? 0 : 100;
      this.#waiting.push({ no, message });
      this.handle({ type: 'output', no, bytes });
    }
  }

  #release(upto: number): void {
    const epoch = this.holder.primary?.epoch ?? 0;
    for (;;) {
      const next = this.#waiting[0];
      if (next === undefined || next.no > upto) return;
      this.#waiting.shift();
      this.world.judge.shown(next.message, epoch, this.place.machine.index);
    }
  }

  #silence(): void {
    const { counters, log } = this.world;
    if (this.#waiting.length > 0) counters.add('epochs that ended while something waited');
    if (log.epochs.epoch > this.holder.last_held) counters.add('epochs ended by another');
    this.#waiting = [];
    this.#is_heard = false;
  }

  /** Commits are found as they are when somebody looks, and each change may have several parts. The program goes on meanwhile. */
  #poll(ask: number): void {
    const { random } = this.world;
    const { commits } = this.place.machine.file;
    if (this.holder.primary?.stage === 'running' && random.chance(0.05)) {
      this.world.counters.add('polls that were blocked');
      this.later(random.between(0, 20), () =>
        this.handle({ type: 'polled', ask, parts: 'blocked', is_latest: false }),
      );
      return;
    }
    if (random.chance(0.05)) {
      this.world.counters.add('polls that only staged data');
      this.#looked = -1;
      this.#found = { upto: this.#confirmed, parts: [''] };
      const parts = random.whole(0, 1);
      this.later(random.between(0, 5), () =>
        this.handle({ type: 'polled', ask, parts, is_latest: false, is_partial: true }),
      );
      return;
    }
    if (random.chance(0.002)) this.later(random.between(0, 5), () => this.handle({ type: 'restart' }));
    const upto = commits.length;
    this.#looked = upto;
    const tell = (parts: number): void => {
      const isLatest = (): boolean => this.place.machine.file.commits.length === upto;
      this.later(random.between(0, 0.3), () =>
        this.handle({ type: 'polled', ask, parts, is_latest: isLatest() }),
      );
    };
    if (upto === this.#confirmed) return tell(0);
    const text = writeChange(this.#confirmed, commits.slice(this.#confirmed));
    const parts = [text];
    while (random.chance(0.15)) {
      const last = parts.pop() ?? '';
      const cut = random.whole(0, last.length);
      parts.push(last.slice(0, cut), last.slice(cut));
    }
    this.#found = { upto, parts };
    tell(parts.length);
  }

  #request(ask: number, text: string, isRead: boolean): void {
    this.world.log.request(this, text, isRead, (answer) => {
      if (this.#is_over) return;
      if (answer === undefined) return this.handle({ type: 'failed', ask });
      const heard = parseResponse(answer);
      if (heard?.type === 'over') this.#heard_epoch = Math.max(this.#heard_epoch, heard.epoch);
      else this.#heard_at = this.world.schedule.now_ms;
      const is_latest = this.place.machine.file.commits.length === this.#looked;
      this.handle({ type: 'answered', ask, answer, is_latest });
    });
  }
}
