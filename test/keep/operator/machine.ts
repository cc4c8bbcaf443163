import { existsSync, readdirSync, readFileSync, renameSync } from 'node:fs';
import { basename, join } from 'node:path';
import { hasCode } from '../../../src/common/errors.js';
import { gone, PROJECT } from '../../support/process.js';
import { ProgramMachine } from '../../support/program-machine.js';

export const PROGRAM = `${PROJECT}test/keep/operator/program.py`;

/** The databases of `program.py`. With `--keep FILE`, paxosd switches all of them to WAL mode. */
export const DATABASES = ['wal-open', 'wal-closed', 'rollback'] as const;
export type Database = (typeof DATABASES)[number];

export class OperatorMachine extends ProgramMachine {
  readonly path = join(this.directory, 'files');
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

  /** Follows the instructions with which a node of `--keep FILE` refuses to start. Returns false for other output. */
  renameEditedDatabase(): boolean {
    const path = /--keep: (\S+) was modified while the node was stopped/.exec(this.node.process.stderr)?.[1];
    if (path === undefined) return false;
    for (const suffix of ['', '-wal']) {
      if (existsSync(path + suffix)) renameSync(path + suffix, `${path}.edited${suffix}`);
    }
    return true;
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
