import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { PROJECT } from '../../support/project.js';

let interpreter: string | undefined;

/** Returns the command for a script in program/. It bypasses shims and site packages, which slow each start. */
export function pythonCommand(script: string): [file: string, args: string[]] {
  interpreter ??= execFileSync('python3', ['-c', 'import sys; print(sys.executable)'], {
    encoding: 'utf8',
  }).trim();
  return [interpreter, ['-S', '-B', join(PROJECT, 'test/keep/capture/program', script)]];
}
