import { Option, type Command } from 'commander';
import { AttachmentCheck } from '../../backup/attachment-check.js';
import { describeError } from '../../common/errors.js';
import { formatAddress, OptionError, type Address } from '../../index.js';
import { readIdentity } from '../../journal/identity.js';
import { printJournal, type Verification } from '../../journal/print.js';
import { disk } from '../../journal/storage.js';
import { entriesOfSnapshots } from '../../snapshots/files.js';
import { readCredentials } from '../../keys/credentials.js';
import { addAs, timeoutFlag, type AsFlag } from '../arguments/as.js';
import { entryNumber, targetOf } from '../arguments/values.js';
import { entryJson, entryText } from '../terminal/entry-text.js';
import { Exit } from '../terminal/failure.js';
import { print, printed } from '../terminal/print.js';
import { fetchEntry } from './fetch-entry.js';
import { DEFAULT_NODE } from './members-request.js';

const EXAMPLES = `
Examples:
  paxosd journal data/node-7001 | less     print every record with its offset
  paxosd journal data/node-7001 --verify   check integrity only
  paxosd journal --entry 2612              print one entry of the cluster at 127.0.0.1:7001

The command is read-only and can be used while the node is running. With a cluster key, --entry needs the role app or operate.
Exit codes: 0 intact, 1 damaged or unreadable, 2 usage error.`;

/** Output is written in chunks, because a write per line would cost more than reading the journal. */
const CHUNK_LENGTH = 64 * 1024;

const DEFAULT_TIMEOUT_MS = 5_000;

interface JournalFlags extends AsFlag {
  readonly verify?: true;
  readonly entry?: number;
  readonly ask?: readonly Address[];
  readonly json?: true;
  readonly timeoutMs: number;
}

/** `paxosd journal`: prints and verifies a node's journal, or prints one entry of a running cluster. */
export function addJournal(program: Command): void {
  const journal = program
    .command('journal')
    .summary("print and verify a node's journal, or print one entry")
    .description(
      'Print every journal record in a data directory, verify the journal, and print a summary. ' +
        "With --entry, print one entry of a running cluster's log instead.",
    )
    .argument('[dir]', 'the data directory of a node')
    .option('--verify', 'print only the summary')
    .addOption(
      new Option('--entry <entry>', 'print the time, kind and value of this entry')
        .argParser(entryNumber)
        .conflicts('verify'),
    )
    .option(
      '--ask <host:port>',
      'with --entry: client address of any node (default: 7001)',
      targetOf('--ask'),
    )
    .option('--json', 'with --entry: print the entry as JSON')
    .addOption(timeoutFlag('with --entry: timeout for each response', DEFAULT_TIMEOUT_MS))
    .addHelpText('after', EXAMPLES);
  addAs(journal).action(async (directory: string | undefined, flags: JournalFlags) => {
    const { entry, json, ask, as, timeoutMs } = flags;
    if (directory !== undefined && entry === undefined && json === undefined) {
      return printDirectory(directory, flags.verify === true);
    }
    if (directory === undefined && entry === undefined) {
      journal.error("error: missing required argument 'dir', or --entry", {
        code: 'commander.missingArgument',
      });
    }
    if (directory !== undefined || entry === undefined) {
      throw new OptionError(
        'give either a data directory, or --entry for a running cluster. --json needs --entry',
      );
    }
    const found = await fetchEntry(ask?.at(-1) ?? DEFAULT_NODE, entry, timeoutMs, await readCredentials(as));
    print(json ? entryJson(found) : entryText(found));
  });
}

async function printDirectory(directory: string, verify: boolean): Promise<void> {
  const attachments = new AttachmentCheck(directory, await readIdentity(directory));
  const found = await read(directory, verify ? async () => {} : handOver, attachments);
  const fault = found.ok ? await attachments.run().then(() => undefined, describeError) : undefined;
  if (fault !== undefined) {
    print(`DAMAGED: ${fault}\n`);
    process.exitCode = Exit.Failed;
    return;
  }
  const snapshots = await describeSnapshots(directory);
  if (verify) print(`${describe(found)}${snapshots === '' ? '' : `; ${snapshots}`}\n`);
  else if (snapshots !== '') print(`${snapshots}\n`);
  process.exitCode = found.ok ? Exit.Ok : Exit.Failed;
}

/** Passes the formatted journal to `write` in chunks and resolves with the verification result. */
async function read(
  directory: string,
  write: (text: string) => Promise<void>,
  attachments: AttachmentCheck,
): Promise<Verification> {
  const lines = printJournal(directory, disk, (record) => attachments.add(record));
  let part = '';
  for (;;) {
    const next = await lines.next();
    if (!next.done) part += `${next.value}\n`;
    if (next.done || part.length > CHUNK_LENGTH) {
      await write(part);
      part = '';
    }
    if (next.done) return next.value;
  }
}

async function handOver(text: string): Promise<void> {
  print(text);
  await printed();
}

/** Lists the snapshots, which replace compacted entries. */
async function describeSnapshots(directory: string): Promise<string> {
  const entries = await entriesOfSnapshots(disk, directory);
  return entries.length === 0 ? '' : `snapshots: of all entries below ${entries.join(', and below ')}`;
}

function describe({ segments, records, entries, promised, committed, torn, damage }: Verification): string {
  if (damage) return `DAMAGED: ${damage.text}`;
  const promise = promised ? `round ${promised.round} to ${formatAddress(promised.owner)}` : 'nothing yet';
  const end = torn ? `; the last write is incomplete (${torn.text}) and is discarded at the next start` : '';
  return (
    `whole: ${segments} segments, ${records} records, ${entries} entries; promised ${promise}, ` +
    `chosen below ${committed}${end}`
  );
}
