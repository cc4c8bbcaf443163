import { writeFileSync } from 'node:fs';
import { Command, InvalidArgumentError, Option } from 'commander';
import { PRESETS, type Bounds, type Reduction } from './bounds.js';
import { ModelChecker, type Progress, type Result } from './model-checker.js';
import { checkLiveness } from './liveness.js';
import { SHIPPED } from './protocol.js';
import { ScenarioWriter } from './scenario-writer.js';

interface Options extends Bounds {
  readonly preset?: string;
  readonly readsAnywhere?: boolean;
  readonly reduction: Reduction;
  readonly maxStates?: number;
  readonly maxSeconds?: number;
  readonly liveness: boolean;
  readonly sample?: number;
  readonly store?: string;
}

/** `Outstanding` has five bits per round. */
const MAX_ROUNDS = 30;
const MAX_EXPLORED_AGENTS = 7;

function parseInteger(text: string): number {
  const n = Number(text);
  if (!Number.isSafeInteger(n) || n < 0) throw new InvalidArgumentError('expected a non-negative integer');
  return n;
}

function within(low: number, high: number): (text: string) => number {
  return (text) => {
    const n = parseInteger(text);
    if (n < low || n > high) throw new InvalidArgumentError(`expected a number from ${low} to ${high}`);
    return n;
  };
}

/** Parses `01,012`: agents 0 and 1 vote first, then agent 2 as well. */
function setsOfVoters(text: string): number[][] {
  const sets = text.split(',').map((set) => Array.from(set, Number));
  const isSet = (set: readonly number[]): boolean =>
    set.length > 0 && set.every((one, i) => one < MAX_EXPLORED_AGENTS && one > (set[i - 1] ?? -1));
  if (sets.every(isSet)) return sets;
  throw new InvalidArgumentError('expected sets of agents in ascending order, such as 01,012');
}

function print(line: string): void {
  process.stdout.write(`${line}\n`);
}

function show(n: number): string {
  return n.toLocaleString('en-GB');
}

function boundsOf(options: Options): Bounds {
  if (options.preset === undefined) {
    const { agents, entries, rounds, restarts, snapshots = false, reads = 0, voters } = options;
    const reads_anywhere = options.readsAnywhere === true;
    const learners = options.learners || snapshots || reads > 0 || voters !== undefined;
    return {
      agents,
      entries,
      rounds,
      restarts,
      learners,
      snapshots,
      reads,
      reads_anywhere,
      ...(voters && { voters }),
    };
  }
  const preset = PRESETS[options.preset];
  if (preset === undefined) throw new RangeError(`there is no preset "${options.preset}"`);
  return preset;
}

/** Describes an invalid combination of bounds; undefined if they are valid. */
function whyNot({ agents, snapshots, reads = 0, reads_anywhere, voters }: Bounds): string | undefined {
  if (reads_anywhere && reads === 0) return '--reads-anywhere requires --reads; add --reads 1';
  if (voters === undefined) return undefined;
  if (snapshots || reads > 0) {
    return '--voters cannot be combined with --snapshots or --reads; explore them separately';
  }
  const unknown = voters.flat().find((voter) => voter >= agents);
  return unknown === undefined
    ? undefined
    : `--voters names agent ${unknown}, but there are only ${agents} agents, numbered from 0`;
}

function describeBounds(bounds: Bounds): string {
  const { agents, entries, rounds, restarts, learners, snapshots, reads, reads_anywhere, voters } = bounds;
  const parts = ['learners, commit notifications and catch-up'];
  if (snapshots) parts.push('snapshots');
  if (reads) parts.push(reads_anywhere ? `reads at any agent (${reads} each)` : `reads (${reads} per term)`);
  if (voters) parts.push(`changes of the voters from ${voters.map((set) => set.join('')).join(' to ')}`);
  const who = learners ? `with ${parts.join(', ')}` : 'acceptors and proposers alone';
  return `${agents} agents × ${entries} entries × ${rounds} rounds × ${restarts} restarts, ${who}`;
}

function showProgress({ states, expanded, depth, seconds }: Progress): void {
  if (!process.stdout.isTTY) return;
  const speed = Math.round(states / Math.max(seconds, 1));
  process.stdout.write(`\r${show(states)} states, ${show(expanded)} done, depth ${depth}, ${show(speed)}/s `);
}

function report(result: Result): void {
  if (process.stdout.isTTY) process.stdout.write('\r\x1b[K');
  const { states, expanded, transitions, depth, seconds, cores, core_steps, sometimes } = result;
  if (result.complete) print(`complete: ${show(states)} states, depth ${depth}`);
  else print(`cut: ${show(states)} states seen, ${show(expanded)} of them done, to depth ${depth}`);
  const speed = show(Math.round(expanded / Math.max(seconds, 0.001)));
  print(`${show(transitions)} transitions in ${seconds.toFixed(1)} s: ${speed} states/s`);
  print(`${show(cores)} different agents; the core itself ran ${show(core_steps)} times`);
  for (const [name, count] of Object.entries(sometimes)) {
    print(`sometimes ${name.replaceAll('_', ' ')}: ${show(count as number)}`);
  }
}

/** Prints the shortest path to the violation, or stores it if requested. */
function explain(checker: ModelChecker, result: Result, options: Options): void {
  const { violation } = result;
  if (violation === undefined) return;
  print(`\nBROKEN: ${violation.reason}\n`);
  printScenario(checker, violation.reason, violation.moves, options);
}

function printScenario(
  checker: ModelChecker,
  title: string,
  moves: Parameters<ScenarioWriter['write']>[1],
  options: Options,
): void {
  const describe = ({ agent, action }: (typeof moves)[number]): string =>
    `agent ${agent}: ${JSON.stringify(action.kind === 'deliver' ? checker.items.get(action.item) : action)}`;
  // Scenarios have no commands for the tiebreaker.
  const text = checker.bounds.winners
    ? moves.map(describe).join('\n')
    : new ScenarioWriter(checker, SHIPPED).write(title, moves);
  if (options.store === undefined) return print(text);
  writeFileSync(options.store, text);
  print(`stored in ${options.store}; run the scenario tests with REWRITE=1 to fill in its results`);
}

/** Without learners no agent can learn a value, so liveness cannot be checked. */
function tryLiveness(checker: ModelChecker, options: Options): boolean {
  if (!options.liveness || !checker.bounds.learners) return true;
  const { sample, maxSeconds } = options;
  const found = checkLiveness(checker, SHIPPED, {
    ...(sample !== undefined && { sample }),
    ...(maxSeconds !== undefined && { max_seconds: maxSeconds }),
  });
  print(
    `liveness: fair runs from ${show(found.tried)} of ${show(found.distinct)} different states in ` +
      `${found.seconds.toFixed(1)} s; the longest took ${Math.round(found.longest_ms)} virtual ms`,
  );
  const [first] = found.stuck;
  if (first === undefined) return true;
  const title = 'No value is ever chosen from this state, although all agents are up and no message is lost.';
  print(`\nSTUCK: ${found.stuck.length} states. ${title}\n`);
  printScenario(checker, title, checker.path(first), options);
  return false;
}

function explore(options: Options): void {
  const bounds = boundsOf(options);
  const problem = whyNot(bounds);
  if (problem !== undefined) return program.error(`error: ${problem}`);
  print(describeBounds(bounds) + (options.reduction === 'none' ? ', without reductions' : ''));
  const checker = new ModelChecker(bounds, options.reduction);
  const { maxStates, maxSeconds } = options;
  const result = checker.run({
    ...(maxStates !== undefined && { max_states: maxStates }),
    ...(maxSeconds !== undefined && { max_seconds: maxSeconds }),
    onProgress: showProgress,
  });
  report(result);
  explain(checker, result, options);
  const is_live = result.violation === undefined && tryLiveness(checker, options);
  if (result.violation !== undefined || !is_live) process.exitCode = 1;
}

const program = new Command('explore');
program
  .description('Explore and check every state of a small cluster that runs the real core.')
  .addOption(new Option('--preset <name>', 'named bounds').choices(Object.keys(PRESETS)))
  .option('--agents <n>', 'agents', within(1, MAX_EXPLORED_AGENTS), 3)
  .option('--entries <n>', 'entries that get new values', within(1, 8), 1)
  .option(
    '--rounds <n>',
    'number of rounds; agent i uses those with round mod N = i',
    within(1, MAX_ROUNDS),
    2,
  )
  .option('--restarts <n>', 'crashes and recoveries, over all agents', within(0, 15), 0)
  .option('--learners', 'deliver Accepted, commit notifications and catch-up', false)
  .option('--snapshots', 'let agents compact their logs and install snapshots (implies --learners)', false)
  .option('--reads <n>', 'reads that each term serves without the log (implies --learners)', within(0, 4), 0)
  .option('--reads-anywhere', 'let followers serve as many reads (requires --reads)', false)
  .option(
    '--voters <sets>',
    'successive sets of voters, such as 01,012,12: add agent 2, then remove agent 0',
    setsOfVoters,
  )
  .addOption(
    new Option('--reduction <kind>', 'state space reduction')
      .choices(['full', 'disks', 'none'])
      .default('full'),
  )
  .option('--max-states <n>', 'maximum number of states', parseInteger)
  .option(
    '--max-seconds <n>',
    'time limit for the exploration, and again for the liveness check',
    parseInteger,
  )
  .option('--no-liveness', 'skip the liveness check')
  .option('--sample <n>', 'number of states from which liveness is checked', parseInteger)
  .option('--store <file>', 'write the scenario of a violation to a file')
  .action(explore)
  .parse();
