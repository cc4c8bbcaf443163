/** Builds the programs of each language with its usual optimizations. */
import { execFile } from 'node:child_process';
import { globSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { benchProgram, PROJECT } from '../paths.js';

export type Command = readonly [program: string, ...words: string[]];

export interface Programs {
  readonly kvapp: Command;
  readonly kvclient: Command;
  /** The program in `clients` that loads a cluster. Go has the load generator, and the shell cannot pipeline. */
  readonly closed_loop?: Command;
  /** Starts the language's runtime, and does nothing. */
  readonly runtime?: Command;
}

const run = promisify(execFile);
const CLIENTS = join(PROJECT, 'clients');
const LOOPS = join(PROJECT, 'bench', 'interfaces', 'clients');

/** Cargo takes half a minute without it. */
const CARGO_TARGET = join(PROJECT, 'node_modules', '.cache', 'bench-cargo');

export const TYPESCRIPT: Programs = {
  kvapp: [process.execPath, join(PROJECT, 'dist', 'clients', 'typescript', 'kvapp.js')],
  kvclient: [process.execPath, join(PROJECT, 'dist', 'clients', 'typescript', 'kvclient.js')],
  closed_loop: [process.execPath, benchProgram('interfaces/clients/closed-loop')],
  runtime: [process.execPath, '--eval', '0'],
};

function python(directory: string): Programs {
  const path = join(CLIENTS, 'python');
  // The bytecode is cached outside the checkout. Without it, each start would compile the standard library.
  const caching = ['-u', 'PYTHONDONTWRITEBYTECODE', `PYTHONPYCACHEPREFIX=${directory}`];
  const python3: Command = ['env', ...caching, `PYTHONPATH=${path}`, 'python3'];
  return {
    kvapp: [...python3, join(path, 'kvapp.py')],
    kvclient: [...python3, join(path, 'kvclient.py')],
    closed_loop: [...python3, join(LOOPS, 'closed_loop.py')],
    runtime: [...python3, '-c', '0'],
  };
}

async function go(directory: string): Promise<Programs> {
  await run('go', ['build', '-buildvcs=false', '-o', `${directory}/`, './cmd/...'], {
    cwd: join(CLIENTS, 'go'),
  });
  return { kvapp: [join(directory, 'kvapp')], kvclient: [join(directory, 'kvclient')] };
}

async function rust(): Promise<Programs> {
  const words = [
    'build',
    '--quiet',
    '--release',
    '--locked',
    '--no-default-features',
    '--target-dir',
    CARGO_TARGET,
  ];
  for (const cwd of [join(CLIENTS, 'rust'), join(LOOPS, 'rust')]) await run('cargo', words, { cwd });
  const built = (name: string): Command => [join(CARGO_TARGET, 'release', name)];
  return { kvapp: built('kvapp'), kvclient: built('kvclient'), closed_loop: built('closed-loop') };
}

async function java(directory: string): Promise<Programs> {
  const library = globSync(join(CLIENTS, 'java', 'src', 'main', 'java', 'paxosd', '**', '*.java'));
  await run('javac', ['-Xlint:all', '-Werror', '-d', directory, ...library, join(LOOPS, 'ClosedLoop.java')]);
  const main = (name: string): Command => ['java', '-cp', directory, name];
  return {
    kvapp: main('paxosd.programs.KvApp'),
    kvclient: main('paxosd.programs.KvClient'),
    closed_loop: main('ClosedLoop'),
    runtime: ['java', '--version'],
  };
}

const SHELL: Programs = {
  kvapp: ['bash', join(CLIENTS, 'shell', 'kvapp.sh')],
  kvclient: ['bash', join(CLIENTS, 'shell', 'kvclient.sh')],
  runtime: ['bash', '-c', ':'],
};

/** Returns the programs by language. */
export async function buildLanguages(directory: string): Promise<Readonly<Record<string, Programs>>> {
  return {
    TypeScript: TYPESCRIPT,
    Python: python(join(directory, 'python')),
    Go: await go(join(directory, 'go')),
    Rust: await rust(),
    Java: await java(join(directory, 'java')),
    Shell: SHELL,
  };
}
