import type { Counters } from '../../simulator/report/counters.js';
import type { Random } from '../../simulator/world/random.js';
import type { Schedule } from '../../simulator/world/schedule.js';
import type { Commit, Judge, Message } from './judge.js';

/** A database file. When another one takes its place, a program that has it open goes on with it. */
export interface DatabaseFile {
  readonly commits: Commit[];
}

export interface Machine {
  readonly index: number;
  file: DatabaseFile;
  /** Who answers at the program's port. */
  listener: Program | undefined;
  /** Who has connected to that port, and hears that there is something to read. */
  front: ((program: Program) => void) | undefined;
}

/** What the programs of a run share. */
export interface Surroundings {
  readonly random: Random;
  readonly schedule: Schedule;
  readonly judge: Judge;
  readonly counters: Counters;
  /** Programs that aren't gone. */
  readonly programs: Set<Program>;
  readonly trace: ((line: string) => void) | undefined;
  /** Numbers of commits are given once in a run. */
  nextCommit(): Commit;
}

/** Between two things that a program does. */
const PAUSE_MS = 14;

/** A program that knows nothing of all this. It commits and speaks when it likes, and says what its database has. */
export class Program {
  state: 'runs' | 'frozen' | 'gone' = 'runs';
  /** Told to end, which takes its time. */
  is_condemned = false;
  /** Written, and not read by anybody yet. */
  readonly unread: Message[] = [];
  readonly #file: DatabaseFile;

  constructor(
    private readonly around: Surroundings,
    private readonly machine: Machine,
    readonly epoch: number,
  ) {
    this.#file = machine.file;
    machine.listener = this;
    around.programs.add(this);
    if (around.programs.size > 1) around.counters.add('programs beside an earlier one');
    this.#resume();
  }

  end(): void {
    this.state = 'gone';
    this.around.programs.delete(this);
    if (this.machine.listener === this) this.machine.listener = undefined;
  }

  #resume(): void {
    const { random, schedule } = this.around;
    schedule.after(random.interval(PAUSE_MS), () => {
      if (this.state === 'gone') return;
      if (this.state === 'runs') this.#act();
      this.#resume();
    });
  }

  #act(): void {
    const { random } = this.around;
    const commits = random.chance(0.5) ? random.whole(1, 3) : 0;
    for (let i = 0; i < commits; i++) this.#file.commits.push(this.around.nextCommit());
    if (commits === 0 || random.chance(0.6)) this.#speak();
  }

  #speak(): void {
    const { judge, random } = this.around;
    const { length } = this.#file.commits;
    const { epoch, machine } = this;
    this.unread.push({
      file: this.#file,
      length,
      is_end: random.chance(0.3),
      seen_before: judge.seen,
      epoch,
      machine: machine.index,
      read_at: NaN,
    });
    machine.front?.(this);
  }
}
