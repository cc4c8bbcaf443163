import type { Counters } from '../../system/simulator/report/counters.js';
import type { Random } from '../../system/simulator/world/random.js';
import type { Schedule } from '../../system/simulator/world/schedule.js';
import type { Commit, Checker, Message } from './checker.js';

/** A database file. A program that has it open keeps using it after it is replaced. */
export interface DatabaseFile {
  readonly commits: Commit[];
}

export interface Machine {
  readonly index: number;
  file: DatabaseFile;
  /** The program that listens on the port. */
  listener: Program | undefined;
  /** The proxy's connection to that port, which is notified of output. */
  proxy: ((program: Program) => void) | undefined;
  /** Passes input through the proxy. Returns false if that is not connected to the program. */
  sendInput?: (program: Program, has_bytes: boolean) => boolean;
  /** Until this time, none of the machine's processes runs. */
  paused_until?: number;
  /** Notified once, of the next commit. */
  watch?: (() => void) | undefined;
}

/** The state shared by all programs of a run. */
export interface Environment {
  readonly random: Random;
  readonly schedule: Schedule;
  readonly checker: Checker;
  readonly counters: Counters;
  /** The running programs. */
  readonly programs: Set<Program>;
  readonly trace: ((line: string) => void) | undefined;
  /** The time that a program needs to start; 0 by default. */
  readonly start_ms?: number;
  /** The mean time between two of its actions; `PAUSE_MS` by default. */
  readonly action_interval_ms?: number;
  /** Returns a commit number that is unique in the run. */
  nextCommit(): Commit;
}

/** The mean time between two actions of a program. */
const PAUSE_MS = 14;

/** The probability of a pause that is long enough for idle cycles, and its mean length. */
const IDLE = { chance: 0.01, mean_ms: 400 };

/** An unmodified program. At random times it commits, or writes output that reveals its database. */
export class Program {
  state: 'runs' | 'paused' | 'gone' = 'runs';
  /** Set once it was killed, although it may not have exited yet. */
  is_killed = false;
  /** Output that the node has not read yet. */
  readonly unread: Message[] = [];
  readonly #file: DatabaseFile;
  readonly #ready_ms: number;
  /** The last input, to which any output may be the response. */
  #request: Pick<Message, 'requested_at' | 'seen_before'>;

  constructor(
    private readonly environment: Environment,
    private readonly machine: Machine,
    readonly epoch: number,
  ) {
    this.#file = machine.file;
    this.#ready_ms = environment.schedule.now_ms + (environment.start_ms ?? 0);
    this.#request = { requested_at: environment.schedule.now_ms, seen_before: environment.checker.seen };
    machine.listener = this;
    environment.programs.add(this);
    if (environment.programs.size > 1) environment.counters.add('programs overlapping an earlier one');
    this.#resume();
  }

  get is_ready(): boolean {
    return this.environment.schedule.now_ms >= this.#ready_ms;
  }

  get #is_active(): boolean {
    return this.is_ready && this.environment.schedule.now_ms > (this.machine.paused_until ?? -1);
  }

  end(): void {
    this.state = 'gone';
    this.environment.programs.delete(this);
    if (this.machine.listener === this) this.machine.listener = undefined;
  }

  #resume(): void {
    const { random, schedule, action_interval_ms = PAUSE_MS } = this.environment;
    schedule.after(random.interval(random.chance(IDLE.chance) ? IDLE.mean_ms : action_interval_ms), () => {
      if (this.state === 'gone') return;
      if (random.chance(0.9)) this.#receive();
      schedule.after(random.between(0, 4), () => {
        if (random.chance(0.2)) this.#receive();
        if (this.state === 'runs' && this.#is_active) this.#act();
      });
      this.#resume();
    });
  }

  #receive(): void {
    if (!this.#is_active) return;
    const { checker, random, schedule } = this.environment;
    if (this.machine.sendInput?.(this, random.chance(0.7)) === true) {
      this.#request = { requested_at: schedule.now_ms, seen_before: checker.seen };
    }
  }

  #act(): void {
    const { random } = this.environment;
    const commits = random.chance(0.5) ? random.integer(1, 3) : 0;
    for (let i = 0; i < commits; i++) this.#file.commits.push(this.environment.nextCommit());
    if (commits > 0) this.machine.watch?.();
    if (commits === 0 || random.chance(0.6)) this.#writeOutput();
  }

  #writeOutput(): void {
    const { random } = this.environment;
    const { length } = this.#file.commits;
    const { epoch, machine } = this;
    this.unread.push({
      file: this.#file,
      length,
      is_end: random.chance(0.3),
      ...this.#request,
      epoch,
      machine: machine.index,
    });
    machine.proxy?.(this);
  }
}
