/** Shows a plan, obtains the user's consent, and executes it. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { describeError } from '../../common/errors.js';
import { OptionError } from '../../index.js';
import { createFiles } from '../derive/files.js';
import { CommandFailure } from '../terminal/failure.js';
import { print, printed } from '../terminal/print.js';
import { isYes, Prompt } from '../terminal/prompt.js';
import { commandLine } from '../terminal/shell.js';
import { SYSTEM_PATH } from './machine.js';
import { describeStep, type Step } from './plan.js';

/** Formats the generated files, without their secrets, and the steps. */
export function planText(summary: string, steps: readonly Step[]): string {
  const files = steps.flatMap((step) => (step.kind === 'file' && step.file.shown !== '' ? [step.file] : []));
  return [
    ...files.map(({ path, shown }) => `==> ${path} <==\n${shown}\n`),
    `==> Plan <==\n${summary}\n`,
    ...steps.map((step) => `  ${describeStep(step)}\n`),
    '\n',
  ].join('');
}

/** Asks at the terminal, because the standard input may carry the output of `--export`. */
export async function requireConsent(): Promise<void> {
  const prompt = Prompt.open();
  if (prompt === undefined) {
    throw new OptionError(
      'there is no terminal to confirm the plan. Nothing was changed. Add --yes to execute it',
    );
  }
  print('Execute this plan? [y/N] ');
  await printed();
  const answer = await prompt.readLine();
  prompt.close();
  if (!isYes(answer)) throw new CommandFailure('the plan was not confirmed. Nothing was changed');
}

export async function execute(steps: readonly Step[]): Promise<void> {
  for (const step of steps) {
    await (step.kind === 'file' ? createFiles([step.file]) : runCommand(step.words));
  }
}

/** The command has its own session, so that Ctrl-C or a lost connection does not leave its work half done. */
async function runCommand(words: readonly string[]): Promise<void> {
  const [program = '', ...args] = words;
  const child = spawn(program, args, {
    cwd: '/',
    detached: true,
    env: { PATH: SYSTEM_PATH },
    stdio: ['ignore', 'ignore', 'pipe'],
  });
  const cause = await Promise.all([text(child.stderr), once(child, 'close')]).then(
    ([errors]) =>
      child.exitCode === 0 ? undefined : errors.trim() || `status ${child.exitCode ?? child.signalCode}`,
    describeError,
  );
  if (cause === undefined) return;
  throw new CommandFailure(
    `cannot run "${commandLine(words)}": ${cause}\nThe steps before it were executed. Fix the cause, and repeat ` +
      'this command. It continues where it has stopped.',
  );
}
