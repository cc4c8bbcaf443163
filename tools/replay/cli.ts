import type { Command } from 'commander';
import { VERSION } from '../../src/index.js';
import { pack } from '../../src/recording/pack.js';
import { isEvent, type Recording } from '../../src/recording/recording.js';
import { Replay, type Replayed } from './replay.js';
import { wholeNumber } from '../../src/cli/arguments/values.js';
import { CommandFailure, Exit } from '../../src/cli/terminal/failure.js';
import { print, printed } from '../../src/cli/terminal/print.js';
import { headOfStep, lineOfDigest, lineOfEffect, lineOfState, linesOfStep } from './step-text.js';
import { openLaboratory } from '../lab/cli.js';
import { extentOf, openRecording } from '../../src/cli/commands/recording-file.js';

const EXAMPLES = `
Examples:
  paxosd replay FILE                           verify that the effects match
  paxosd replay FILE --step 1204               show one step, its event and the resulting state
  paxosd replay FILE --from 1200 --to 1210
  paxosd replay FILE --grep Prepare            show steps that send or receive this message type
  paxosd replay FILE --grep 57                 show steps that mention entry 57

Exit codes: 0 all effects match, 1 an effect differs or the file is invalid, 2 usage error.`;

interface ReplayFlags {
  readonly step?: number;
  readonly from?: number;
  readonly to?: number;
  readonly grep?: string;
  readonly open?: boolean;
}

const stepNumber = wholeNumber(0, Number.MAX_SAFE_INTEGER);

/** `paxosd replay`: replays a recording through the core and compares the effects. */
export function addReplay(program: Command): void {
  program
    .command('replay')
    .summary('replay a recording and inspect its steps')
    .description(
      'Replay a recording through the protocol core, compare every effect, and print the selected steps.',
    )
    .argument('<file>', 'recording written by "paxosd record" or by a failed node')
    .option('--step <n>', 'print this step and the resulting state', stepNumber)
    .option('--from <n>', 'first step to print', stepNumber)
    .option('--to <n>', 'last step to print', stepNumber)
    .option('--grep <what>', 'print steps that contain this message type, word or entry number')
    .option('--open', 'serve the recording in the laboratory')
    .addHelpText('after', EXAMPLES)
    .action(async (path: string, flags: ReplayFlags) => {
      const { recording, text } = await openRecording(path);
      process.exitCode = await replay(recording, flags);
      if (flags.open === true) await openLaboratory(undefined, text);
    });
}

async function replay(recording: Recording, flags: ReplayFlags): Promise<Exit> {
  const run = new Replay(recording);
  const names = recording.nodes.map(({ address }) => address);
  const began_ms = recording.steps[0]?.at_ms ?? 0;
  const isWanted = chooser(flags);
  let last: Replayed | undefined;
  for (let taken = run.next(); taken !== undefined; taken = run.next()) {
    const { index, step, difference } = taken;
    const is_shown = isWanted?.(taken) === true;
    if (is_shown || difference !== undefined) {
      print([headOfStep(index, step, began_ms, names), ...linesOfStep(taken), ''].join('\n'));
      await printed();
    }
    if (is_shown && flags.step !== undefined) {
      const state = run.states[step.node];
      if (isEvent(step)) print(`${JSON.stringify(pack(step.event), undefined, 2)}\n`);
      if (state !== undefined) print(`After this step, the node ${lineOfState(state)}\n`);
    }
    if (difference !== undefined) {
      print(describeDifference(recording, taken));
      return Exit.Failed;
    }
    last = taken;
  }
  if (flags.step !== undefined && flags.step >= recording.steps.length) {
    throw new CommandFailure(
      `there is no step ${flags.step}: the recording has ${recording.steps.length} steps, numbered from 0`,
    );
  }
  const failure = last?.failure;
  const again = failure === undefined ? '' : `The last step fails again: ${failure.message}\n`;
  print(`${extentOf(recording)}: all effects as recorded\n${again}`);
  return Exit.Ok;
}

/** Returns the filter for printed steps, or undefined if no flag selects any. */
function chooser({ step, from, to, grep }: ReplayFlags): ((taken: Replayed) => boolean) | undefined {
  if ([step, from, to, grep].every((flag) => flag === undefined)) return undefined;
  const first = step ?? from ?? 0;
  const last = step ?? to ?? Infinity;
  const is_entry = grep !== undefined && /^[0-9]+$/.test(grep);
  const word = is_entry ? `entry=${grep}` : grep;
  return (taken) => {
    if (taken.index < first || taken.index > last) return false;
    return word === undefined || linesOfStep(taken).some((line) => line.split(/[\s"]+/).includes(word));
  };
}

function describeDifference({ release }: Recording, { index, difference, failure, step }: Replayed): string {
  const { place = 0, recorded, replayed } = difference ?? {};
  const failed = isEvent(step) ? step.failure : undefined;
  const was = failed === undefined ? lineOfDigest(recorded) : `a failure: ${failed}`;
  const now = failure?.message ?? (replayed === undefined ? 'nothing more' : lineOfEffect(replayed));
  const other =
    release === VERSION
      ? ''
      : `Possible cause: it was recorded by release ${release}, and this is ${VERSION}.\n`;
  return `Step ${index} differs, at effect ${place + 1}:\n  recorded: ${was}\n  now:      ${now}\n${other}`;
}
