import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { describeError } from '../../common/errors.js';
import { SYSTEM_PATH } from '../derive/unit.js';
import { CommandFailure } from '../terminal/failure.js';
import { commandLine } from '../terminal/shell.js';

/** The command has its own session, so that Ctrl-C or a lost connection does not leave its work half done. */
export async function runCommand(words: readonly string[]): Promise<void> {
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
  throw new CommandFailure(`cannot run "${commandLine(words)}": ${cause}`);
}
