import { entry as entryOf } from '../../src/core/types/ids.js';
import { tokenize } from './command.js';
import { InvariantError } from '../../src/core/state/invariants.js';
import { ScenarioError, UnsafeError } from './errors.js';
import { nodeViewOf, type NodeView } from './node-view.js';
import { AGENTS } from './names.js';
import type { Packet } from './network.js';
import { showDecree } from './scenario-text.js';
import { Scenario, type Passed } from './scenario.js';
import {
  explain,
  describeCommand,
  describeEffects,
  describeLost,
  describeSent,
  type Violation,
} from './describe.js';
import { choicesOf, isLesson, outcomeOf, type Prediction } from './lesson.js';
import { parseScenarioFile, formatScenarioFile, type Step, type ScenarioFile } from './scenario-file.js';
import { EventQueue } from './event-queue.js';
import type { View } from './view.js';
import { commandsOf, withCommands, withoutValue, withValueOf, type Work } from './work.js';

/** Size limit for a scenario, since the page opens untrusted texts and links. */
export const MAX_TEXT_LENGTH = 1_000_000;

/** Commands that select messages in transit. */
const PACKET_COMMANDS: ReadonlySet<string> = new Set(['deliver', 'drop', 'duplicate', 'hold', 'copy']);

/** Maximum number of commands without a visible effect that one step includes. */
const MAX_SILENT = 50;

/** Commands that only print. The laboratory omits them because it displays all state. */
const PRINT_COMMANDS: ReadonlySet<string> = new Set(['state', 'chosen', 'network', 'timers']);

/** Commands that may precede the start of the nodes, or are part of it. */
const SETUP_COMMANDS: ReadonlySet<string> = new Set(['mistake', 'cluster', 'start']);

/** The effects of one step. */
interface StepRecord {
  /** The agents and the number of violations before it. */
  readonly before: readonly NodeView[];
  readonly broken: number;
  readonly passed: Passed[];
  readonly lost: Packet[];
  readonly messages: string[];
}

function newRecord(before: readonly NodeView[] = [], broken = 0): StepRecord {
  return { before, broken, passed: [], lost: [], messages: [] };
}

/**
 * A scenario that can be stepped in both directions and branched. Its state derives entirely from its
 * commands, so stepping back replays a shorter prefix. A step is one command or, in a lesson, all commands up
 * to the next prose, so that the text changes whenever the picture does.
 */
export class Laboratory implements View {
  readonly names = AGENTS;
  readonly #opened: ScenarioFile;
  #script: ScenarioFile;
  #answers: Map<number, number>;
  #at = 0;
  #scenario = new Scenario();
  #events = new EventQueue();
  #shown: string[][] = [];
  #last = newRecord();
  /** The original script and the position at which the user branched off. */
  #branch_point: { script: ScenarioFile; at: number } | undefined;

  constructor(text: string, { commands, branch, answers }: Work = {}) {
    if (text.length > MAX_TEXT_LENGTH) {
      throw new ScenarioError(`the scenario is longer than ${MAX_TEXT_LENGTH} characters`);
    }
    this.#opened = withoutPrintCommands(parseScenarioFile(text));
    this.#script = commands === undefined ? this.#opened : withCommands(this.#opened, commands);
    if (branch !== undefined) {
      this.#branch_point = { script: this.#script, at: branch.at };
      this.#script = { ...withCommands(this.#script, branch.commands), end: '' };
    }
    this.#answers = new Map(answers);
    const verbs = this.#script.steps.map(({ command }) => tokenize(command)[0]);
    if (verbs.find((verb) => verb !== 'mistake') !== 'cluster') {
      throw new ScenarioError('a scenario must begin with a cluster command, such as "> cluster 3"');
    }
  }

  get script(): ScenarioFile {
    return this.#script;
  }

  /** The script as it was opened. With `work` and `at`, it determines the whole state. */
  get openedText(): string {
    return formatScenarioFile(this.#opened);
  }

  get work(): Work {
    const commands = commandsOf(this.#branch_point?.script ?? this.#script);
    const is_changed = commands.join('\n') !== commandsOf(this.#opened).join('\n');
    return {
      ...(is_changed && { commands }),
      ...(this.#branch_point && {
        branch: { at: this.#branch_point.at, commands: commandsOf(this.#script) },
      }),
      ...(this.#answers.size > 0 && { answers: [...this.#answers] }),
    };
  }

  /** The index of each choice that the reader has made, by the position of its prediction. */
  get answers(): ReadonlyMap<number, number> {
    return this.#answers;
  }

  /** The earliest position to show. A node that has not started would never elect a leader. */
  get first(): number {
    const verbs = this.#script.steps.map(({ command }) => tokenize(command)[0] ?? '');
    const end = verbs.findIndex((verb) => !SETUP_COMMANDS.has(verb));
    const setup = end < 0 ? verbs : verbs.slice(0, end);
    return this.stops[0] ?? Math.max(setup.lastIndexOf('start'), setup.indexOf('cluster')) + 1;
  }

  /** Number of executed commands. */
  get at(): number {
    return this.#at;
  }

  get scenario(): Scenario {
    return this.#scenario;
  }

  get agents(): readonly NodeView[] {
    return this.#scenario.nodes.map((node) => nodeViewOf(node));
  }

  /** The agents before the last step. */
  get before(): readonly NodeView[] {
    return this.#last.before;
  }

  /** The violations caused by the last step. */
  get violations(): readonly Violation[] {
    return this.#scenario.broken.slice(this.#last.broken).map(explain);
  }

  get breaks(): readonly number[] {
    return this.#shown.flatMap((lines, i) =>
      lines.some((line) => line.startsWith('BROKEN: ')) ? [i + 1] : [],
    );
  }

  /** The effects of the last step, as sentences. */
  get messages(): readonly string[] {
    return this.#last.messages;
  }

  /** Whether the script is a lesson. It stops being one when the user branches off. */
  get isLesson(): boolean {
    return isLesson(this.#script);
  }

  /** The positions at which the steps of a lesson end. Other scenarios have none. */
  get stops(): readonly number[] {
    if (!this.isLesson) return [];
    const narrated = this.#script.steps.flatMap(({ prose }, at) => (at > 0 && prose !== '' ? [at] : []));
    return [...narrated, this.length];
  }

  /** The most recent prediction before this position. */
  get prediction(): Prediction | undefined {
    const past = this.#script.steps.slice(0, this.#at);
    const at = past.findLastIndex(({ prose }) => choicesOf(prose).length > 0);
    if (at < 0) return undefined;
    const choices = choicesOf(past[at]?.prose ?? '');
    return { at, choices, outcome: outcomeOf(choices, this.#shown.slice(at).flat()) };
  }

  /** Whether the lesson is waiting for the reader to run this command. */
  isWanted(command: string): boolean {
    return this.ahead?.yours === true && this.#meaning(this.ahead.command) === this.#meaning(command);
  }

  get length(): number {
    return this.#script.steps.length;
  }

  get now_ms(): number {
    return this.#events.now_ms;
  }

  get packets(): readonly Packet[] {
    return this.#scenario.network.transit;
  }

  get cuts(): ReadonlySet<string> {
    return this.#scenario.network.cuts;
  }

  get passed(): readonly Passed[] {
    return this.#last.passed;
  }

  get lost(): readonly Packet[] {
    return this.#last.lost;
  }

  chosenAt(entry: number): string | undefined {
    const chosen = this.#scenario.chosen.get(entryOf(entry));
    return chosen && showDecree(chosen.decree);
  }

  /** The transcript of each executed command. */
  get shown(): readonly (readonly string[])[] {
    return this.#shown;
  }

  /** The entire script, including commands not yet executed. */
  get text(): string {
    return formatScenarioFile(this.#script);
  }

  /** Whether the cluster is idle except for heartbeats. Messages to a node that is down do not count. */
  get isQuiet(): boolean {
    const { nodes, network, clients } = this.#scenario;
    const up = nodes.filter((node) => node.up);
    const [first] = up;
    return (
      this.ahead === undefined &&
      network.transit.every(({ to }) => nodes[to]?.up !== true) &&
      clients.all.every(({ requested: request }) => request.length === 0) &&
      up.filter(({ state }) => state.proposer.term !== undefined).length === 1 &&
      up.every(({ paused, state }) => !paused && state.learner.committed === first?.state.learner.committed)
    );
  }

  /** Whether the user has branched off the opened script. */
  get hasBranched(): boolean {
    return this.#branch_point !== undefined;
  }

  /** Whether the opened script was completed, regardless of later commands. */
  get isOver(): boolean {
    const { script, at } = this.#branch_point ?? { script: this.#script, at: this.#at };
    return at === script.steps.length;
  }

  /** The next scripted step, if any. */
  get ahead(): Step | undefined {
    return this.#script.steps[this.#at];
  }

  /** The most recent prose at this position. */
  get prose(): string {
    const { steps, end } = this.#script;
    if (this.ahead === undefined && end !== '') return end;
    return steps.slice(0, this.#at + 1).findLast(({ prose }) => prose !== '')?.prose ?? '';
  }

  /**
   * Runs a command, branching off the script unless it is the next step. Throws a `ScenarioError` if it is
   * invalid.
   */
  do(command: string): void {
    const { ahead } = this;
    const is_next = ahead !== undefined && this.#meaning(ahead.command) === this.#meaning(command);
    // The reader may choose the value of a client request.
    const is_own = command.startsWith('client');
    const next_step: Step = is_next ? ahead : { command, prose: '', yours: false };
    const step = is_own ? { ...next_step, command } : next_step;
    const { at } = this;
    this.#run(step);
    const { steps, end } = this.#script;
    if (is_next) {
      const later = steps
        .slice(at + 1)
        .map((one) => ({ ...one, command: withValueOf(command, one.command) }));
      this.#script = { steps: [...steps.slice(0, at), step, ...later], end };
      this.goTo(this.#at);
      return;
    }
    if (end !== '' || steps.slice(at).some(({ prose }) => prose !== '')) {
      this.#branch_point ??= { script: this.#script, at };
    }
    this.#script = { steps: [...steps.slice(0, at), step], end: '' };
  }

  /**
   * Advances to the next visible change, using the script or, after its end, the event queue. Returns false
   * if nothing was left to run.
   */
  forward(): boolean {
    if (this.ahead !== undefined) {
      const shouldContinue = (): boolean =>
        this.#isSilent(this.#at - 1) && this.ahead?.prose === '' && !this.ahead.yours;
      do this.#run(this.ahead);
      while (shouldContinue());
      this.goTo(this.#at);
      return true;
    }
    for (let i = 0; i < MAX_SILENT; i++) {
      const due = this.#events.next(this.#scenario);
      if (due === undefined) return i > 0;
      this.do(due.command);
      if (!this.#isSilent(this.#at - 1)) return true;
    }
    return true;
  }

  /** Records the index of the reader's choice, and takes the next step. */
  predict(choice: number): void {
    this.#answers.set(this.#at, choice);
    this.forward();
  }

  /** Steps back to the previous visible change. */
  back(): void {
    let at = this.#at - 1;
    const isSkipped = (): boolean => this.isLesson || this.#isSilent(at - 1);
    while (at > 0 && isSkipped() && this.#script.steps[at]?.prose === '') at--;
    this.goTo(Math.max(at, Math.min(this.first, this.#at)));
  }

  /** Most timers expire without any effect, and a message to a node that is down has none. */
  #isSilent(at: number): boolean {
    const [verb] = tokenize(this.#script.steps[at]?.command ?? '');
    return this.#shown[at]?.length === 0 && (verb === 'timer' || verb === 'deliver');
  }

  /** Moves to the state after `at` commands or, in a lesson, to the end of the step that includes them. */
  goTo(at: number): void {
    const wanted = Math.max(0, Math.min(at, this.length));
    this.#runTo(this.stops.find((stop) => stop >= wanted) ?? wanted);
    // A prediction that lies ahead again has not been answered.
    this.#answers = new Map([...this.#answers].filter(([asked]) => asked < this.#at));
  }

  #runTo(at: number): void {
    if (at < this.#at) this.#reset();
    const start = this.isLesson ? (this.stops.findLast((stop) => stop < at) ?? 0) : at - MAX_SILENT;
    for (const step of this.#script.steps.slice(this.#at, at)) this.#run(step, this.#at >= start);
  }

  #reset(): void {
    this.#at = 0;
    this.#scenario = new Scenario();
    this.#events = new EventQueue();
    this.#shown = [];
    this.#last = newRecord();
  }

  /** Returns to the script at the position where the user branched off. */
  returnToScript(): void {
    if (this.#branch_point === undefined) return;
    const { script, at } = this.#branch_point;
    this.#branch_point = undefined;
    this.#reset();
    this.#script = script;
    this.goTo(at);
  }

  /** Formats the executed commands and their transcripts as a scenario. */
  write(): string {
    const steps = this.#script.steps.slice(0, this.#at);
    const end = this.#at === this.#script.steps.length ? this.#script.end : '';
    return formatScenarioFile({ steps, end }, (_step, i) => this.#shown[i] ?? []);
  }

  /** `is_seen` is false for intermediate steps, whose previous state need not be captured. */
  #run(step: Step, is_seen = true): void {
    const due = this.#events.next(this.#scenario);
    const is_due =
      due !== undefined &&
      (due.command === step.command || this.#meaning(due.command) === this.#meaning(step.command));
    const before = is_seen ? this.agents : [];
    const transit = is_seen ? [...this.packets] : [];
    if (!this.isLesson || this.stops.includes(this.#at)) this.#beginRecord(before);
    let shown: string[];
    try {
      shown = this.#scenario.run(step.command);
    } catch (error) {
      // With no mutant enabled, a violation is a real bug. It is displayed in the same way.
      if (!(error instanceof UnsafeError || error instanceof InvariantError)) throw this.#undo(step, error);
      shown = [`BROKEN: ${error.message}`];
    }
    this.#events.follow(this.#scenario, is_due ? due : undefined);
    // The commands before a lesson's first text only set it up.
    if (is_seen && this.#at >= (this.stops[0] ?? 0)) this.#record(step, before, transit);
    this.#shown.push(shown);
    this.#at++;
  }

  /** Outside a lesson, a silent command is no step of its own, so the next one reports its lost messages. */
  #beginRecord(before: readonly NodeView[]): void {
    const lost = !this.isLesson && this.#isSilent(this.#at - 1) ? this.#last.lost : [];
    this.#last = newRecord(before, this.#scenario.broken.length);
    this.#last.lost.push(...lost);
    this.#last.messages.push(...new Set(describeLost(lost, before)));
  }

  /** Adds a command's effects to the current step, given the agents and the messages before it. */
  #record({ command }: Step, before: readonly NodeView[], transit: readonly Packet[]): void {
    const words = tokenize(command);
    const { agents, packets } = this;
    const { passed } = this.#scenario;
    const hasArrived = (packet: Packet): boolean =>
      passed.some((one) => one.kind === 'arrived' && one.sent === packet);
    const gone = transit.filter((packet) => !packets.includes(packet) && !hasArrived(packet));
    const lost = words[0] === 'hold' ? [] : gone;
    const sent = words[0] === 'duplicate' ? [] : packets.filter((packet) => !transit.includes(packet));
    const { messages } = this.#last;
    const once = (lines: readonly string[]): string[] =>
      [...new Set(lines)].filter((line) => !messages.includes(line));
    messages.push(
      ...once(describeCommand(words)),
      ...describeEffects(passed, before, agents),
      ...describeSent(sent),
      ...once(describeLost(lost, agents)),
    );
    this.#last.passed.push(...passed);
    this.#last.lost.push(...lost);
  }

  /** Restores the previous state, because an invalid command may have been partly executed. */
  #undo({ command }: Step, error: unknown): ScenarioError {
    const { at } = this;
    this.#reset();
    this.#runTo(at);
    const what = error instanceof Error ? error.message : String(error);
    return new ScenarioError(`"> ${command}": ${what}`, { cause: error });
  }

  /** Normalizes a command, so that different selectors for the same messages compare equal. */
  #meaning(command: string): string {
    const [verb = '', ...words] = tokenize(command);
    if (verb === 'client') return withoutValue(command);
    if (!PACKET_COMMANDS.has(verb) || words[0] === 'all') return [verb, ...words].join(' ');
    try {
      const end = words.indexOf('as');
      const packets = this.#scenario.network.matching(words.slice(0, end < 0 ? undefined : end));
      return `${verb} ${packets.map(({ no }) => no).join()}`;
    } catch {
      return command;
    }
  }
}

/** Removes the commands that only print, keeping their prose. */
function withoutPrintCommands({ steps, end }: ScenarioFile): ScenarioFile {
  const doing: Step[] = [];
  let prose: string[] = [];
  for (const step of steps) {
    if (step.prose !== '') prose.push(step.prose);
    if (PRINT_COMMANDS.has(tokenize(step.command)[0] ?? '')) continue;
    doing.push({ ...step, prose: prose.join('\n') });
    prose = [];
  }
  return { steps: doing, end: [...prose, ...(end === '' ? [] : [end])].join('\n') };
}
