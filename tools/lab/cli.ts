import { readFile } from 'node:fs/promises';
import type { Command } from 'commander';
import type { Address } from '../../src/index.js';
import { laboratoryFile, serveLaboratory } from '../../src/server/http/laboratory.js';
import { addressOf } from '../../src/cli/arguments/values.js';
import { CommandFailure, Exit } from '../../src/cli/terminal/failure.js';
import { print } from '../../src/cli/terminal/print.js';
import { onStopSignals } from '../../src/cli/terminal/signals.js';

const EXAMPLES = `
Examples:
  paxosd lab                        open the lessons
  paxosd lab counterexample.txt     step through a scenario

Ctrl-C stops the server. The simulation runs entirely in the browser, so any web server can host the page.`;

/** A free port on loopback. */
const ANYWHERE: Address = { address: '127.0.0.1', port: '0' };

interface LabFlags {
  readonly http?: Address;
}

/** `paxosd lab`: serves the laboratory. */
export function addLab(program: Command): void {
  program
    .command('lab')
    .summary('explore Paxos interactively in a browser')
    .description(
      'Serve the laboratory, a simulated cluster in which you can kill nodes, drop messages and step backwards.',
    )
    .argument('[file]', 'scenario or recording to open')
    .option('--http <host:port>', 'listen address (default: a free port on 127.0.0.1)', addressOf('--http'))
    .addHelpText('after', EXAMPLES)
    .action(async (file: string | undefined, { http = ANYWHERE }: LabFlags) => {
      const opened = file === undefined ? undefined : await read(file);
      await openLaboratory(http, opened);
    });
}

async function read(file: string): Promise<string> {
  try {
    return await readFile(file, 'utf8');
  } catch (error) {
    throw new CommandFailure(`cannot read ${file}: ${(error as Error).message}`);
  }
}

/** Serves the laboratory until a stop signal arrives. `opened` is a scenario or recording to load. */
export async function openLaboratory(http: Address = ANYWHERE, opened?: string): Promise<void> {
  const { url, close } = await serveLaboratory(http, opened);
  print(
    `the laboratory is at ${url}\nstandalone file, for a browser or any web server: ${laboratoryFile()}\n`,
  );
  await new Promise<void>((resolve) => {
    onStopSignals(
      () => resolve(),
      () => process.exit(Exit.Ok),
    );
  });
  await close();
}
