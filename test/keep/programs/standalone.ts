import { splitWords } from '../../../src/process/shell-words.js';
import { freePorts, LOOPBACK } from '../../support/cluster-ports.js';
import { Program } from '../../support/process.js';
import { retry } from './load.js';
import type { TriedProgram } from './program.js';

/** The time for the program to start, and to stop. */
const TIMEOUT_MS = 120_000;

/** The program's command, with `machine_dir` as its working directory and HOME. */
export function commandIn(program: TriedProgram, machine_dir: string, port: number): string[] {
  return ['env', '-C', machine_dir, `HOME=${machine_dir}`, ...splitWords(program.run(port, machine_dir))];
}

/** Runs an installed program without paxosd, calls `use` once its `begin` has succeeded, and shuts it down. */
export async function runStandalone<T>(
  program: TriedProgram,
  machine_dir: string,
  use: (url: string) => Promise<T>,
): Promise<T> {
  const [port = 0] = await freePorts(1);
  const url = `http://${LOOPBACK}:${port}`;
  const running = new Program(program.name, commandIn(program, machine_dir, port));
  const stop = (): void => running.signal('SIGTERM');
  process.once('exit', stop);
  try {
    const begin = async (): Promise<unknown> => running.running && program.begin?.(url);
    await retry(`${program.name} to respond`, begin, TIMEOUT_MS);
    if (!running.running) throw new Error(`${program.name} exited: ${running.stdout}${running.stderr}`);
    return await use(url);
  } finally {
    process.off('exit', stop);
    stop();
    await running.over(`the exit of ${program.name}`, TIMEOUT_MS).finally(() => running.end());
  }
}
