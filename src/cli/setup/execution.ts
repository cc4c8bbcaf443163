/** Shows a plan, obtains the user's consent, and executes it. */
import { OptionError } from '../../index.js';
import { createFiles } from '../derive/files.js';
import { CommandFailure } from '../terminal/failure.js';
import { print, printed } from '../terminal/print.js';
import { isYes, Prompt } from '../terminal/prompt.js';
import { describeStep, type Step } from './plan.js';
import { runCommand } from './system-command.js';
import { checkUnit } from './unit-check.js';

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

/** Follows a plan. With `yes`, the user has accepted it in advance. */
export async function confirm(yes: boolean): Promise<void> {
  if (yes) return;
  const has_consent = await ask('Execute this plan?');
  if (has_consent === undefined) {
    throw new OptionError(
      'there is no terminal to confirm the plan. Nothing was changed. Add --yes to execute it',
    );
  }
  if (!has_consent) throw new CommandFailure('the plan was not confirmed. Nothing was changed');
}

/**
 * Asks at the terminal, because the standard input may carry the output of `--export`. Resolves to undefined if
 * there is no terminal.
 */
export async function ask(question: string): Promise<boolean | undefined> {
  const prompt = Prompt.open();
  if (prompt === undefined) return undefined;
  print(`${question} [y/N] `);
  await printed();
  const answer = await prompt.readLine();
  prompt.close();
  return isYes(answer);
}

/** An interruption takes effect between two steps. */
export async function execute(steps: readonly Step[], interruption: AbortSignal): Promise<void> {
  for (const step of steps) {
    interruption.throwIfAborted();
    if (step.kind === 'file') await createFiles([step.file]);
    else if (step.kind === 'check') await checkUnit(step.name);
    else await runCommand(step.words);
  }
}
