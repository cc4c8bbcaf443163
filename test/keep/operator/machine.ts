import { readdirSync, readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { hasCode } from '../../../src/common/errors.js';
import { gone, PROJECT } from '../../support/process.js';
import { ProgramMachine } from '../../support/program-machine.js';

export const PROGRAM = `${PROJECT}test/keep/operator/program.py`;

/** The databases of `program.py`. */
export const DATABASES = ['wal-open', 'wal-closed', 'rollback'] as const;
export type Database = (typeof DATABASES)[number];

export class OperatorMachine extends ProgramMachine {
  readonly name = basename(this.directory);
  /** Where the operator moves the copies that a node has set aside. */
  readonly archive = join(this.directory, 'archive');
  /** The `--keep-ignore` patterns of the next start. */
  patterns: readonly string[] = [];

  get command(): string[] {
    return ['python3', '-I', '-S', PROGRAM, this.path, 'serve', `${this.port}`];
  }

  database(name: Database): string {
    return join(this.path, 'db', `${name}.db`);
  }

  /** Kills the node together with its descendants, as the loss of the machine would. The operator's shells survive. */
  async killAllProcesses(): Promise<void> {
    const descendants = descendantsOf(this.node.process.pid);
    const ended = this.node.kill();
    for (const pid of descendants) unlessExited(() => process.kill(pid, 'SIGKILL'));
    await ended;
    await Promise.all(descendants.map(gone));
  }
}

function descendantsOf(pid: number): number[] {
  const threads = unlessExited(() => readdirSync(`/proc/${pid}/task`)) ?? [];
  return threads
    .flatMap(
      (thread) => unlessExited(() => readFileSync(`/proc/${pid}/task/${thread}/children`, 'utf8')) ?? [],
    )
    .flatMap((list) => list.match(/\d+/g) ?? [])
    .flatMap((child) => [Number(child), ...descendantsOf(Number(child))]);
}

function unlessExited<T>(action: () => T): T | undefined {
  try {
    return action();
  } catch (error) {
    if (hasCode(error, 'ENOENT') || hasCode(error, 'ESRCH')) return undefined;
    throw error;
  }
}
