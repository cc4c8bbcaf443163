import { join } from 'node:path';
import { paxosd, Program, runToEnd, type End } from '../support/process.js';
import { useTempDirectory } from '../support/temp-directory.js';

/** The processes of each suite, which are killed when the test process exits. */
const started: (() => readonly Program[])[] = [];

process.once('exit', () => {
  for (const program of started.flatMap((programs) => programs())) program.signal('SIGKILL');
});

/** The exit status and output of a command. */
export type Outcome = End & { readonly stdout: string; readonly stderr: string };

export function run(...args: readonly string[]): Promise<Outcome> {
  return runToEnd(paxosd(...args));
}

export function runWith(env: NodeJS.ProcessEnv, ...args: readonly string[]): Promise<Outcome> {
  return runToEnd(paxosd(...args), { env });
}

/** Gives each test of a suite a temporary directory and a process launcher, and cleans up after it. */
export function useSandbox(): {
  readonly directory: () => string;
  readonly path: (...parts: string[]) => string;
  readonly launch: (args: readonly string[], env?: NodeJS.ProcessEnv) => Program;
} {
  const directory = useTempDirectory();
  let programs: Program[] = [];
  started.push(() => programs);
  afterEach(async () => {
    await Promise.all(programs.map((program) => program.end('SIGTERM')));
    programs = [];
  });
  return {
    directory,
    path: (...parts) => join(directory(), ...parts),
    launch: (args, env = {}) => {
      const program = new Program(args.join(' '), paxosd(...args), { env });
      programs.push(program);
      return program;
    },
  };
}
