import { readFile } from 'node:fs/promises';
import type { Command } from 'commander';
import type { Address } from '../../index.js';
import { laboratoryFile, serveLaboratory } from '../../server/http/laboratory.js';
import { addressOf } from '../arguments/values.js';
import { CommandFailure, Exit } from '../terminal/failure.js';
import { print } from '../terminal/print.js';
import { onStopSignals } from '../terminal/signals.js';

const EXAMPLES = `
Examples:
  paxosd lab                        see Paxos at work, and take it apart
  paxosd lab counterexample.txt     go through a scenario, step by step

It ends with Ctrl-C. The page runs in the browser, and speaks to nobody: any web server may have its file.`;

/** A free port on loopback. */
const ANYWHERE: Address = { address: '127.0.0.1', port: '0' };

interface LabFlags {
  readonly http?: Address;
}

/** `paxosd lab`: serves the laboratory. */
export function addLab(program: Command): void {
  program
    .command('lab')
    .summary('see Paxos at work in a browser')
    .description(
      'Serves the laboratory: a page in which nodes run, and in which one can kill them, lose their messages and step back.',
    )
    .argument('[file]', 'a scenario or a recording to open in it')
    .option(
      '--http <host:port>',
      'where to serve it; without it, at a free port of 127.0.0.1',
      addressOf('--http'),
    )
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
    throw new CommandFailure(`${file}: can't be read: ${(error as Error).message}`);
  }
}

/** Serves the laboratory until a stop signal arrives. `opened` is a scenario or recording to load. */
export async function openLaboratory(http: Address = ANYWHERE, opened?: string): Promise<void> {
  const { url, close } = await serveLaboratory(http, opened);
  print(
    `the laboratory is at ${url}\nits file, for any web server or for a browser at once: ${laboratoryFile()}\n`,
  );
  await new Promise<void>((resolve) => {
    onStopSignals(
      () => resolve(),
      () => process.exit(Exit.Ok),
    );
  });
  await close();
}
