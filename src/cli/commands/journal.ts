import type { Command } from 'commander';
import { AttachmentCheck } from '../../backup/attachment-check.js';
import { describeError } from '../../common/errors.js';
import { formatAddress } from '../../index.js';
import { readIdentity } from '../../journal/identity.js';
import { printJournal, type Verification } from '../../journal/print.js';
import { disk } from '../../journal/storage.js';
import { entriesOfSnapshots } from '../../snapshots/files.js';
import { Exit } from '../terminal/failure.js';
import { print, printed } from '../terminal/print.js';

const EXAMPLES = `
Examples:
  paxosd journal data/node-7001 | less     print every record with its offset
  paxosd journal data/node-7001 --verify   check integrity only

The command is read-only and can be used while the node is running.
Exit codes: 0 intact, 1 damaged or unreadable.`;

/** Output is written in chunks, because a write per line would cost more than reading the journal. */
const CHUNK_LENGTH = 64 * 1024;

/** `paxosd journal`: prints and verifies a node's journal. */
export function addJournal(program: Command): void {
  program
    .command('journal')
    .summary("print and verify a node's journal")
    .description('Print every journal record in a data directory, verify the journal, and print a summary.')
    .argument('<dir>', 'the data directory of a node')
    .option('--verify', 'print only the summary')
    .addHelpText('after', EXAMPLES)
    .action(async (directory: string, { verify }: { readonly verify?: true }) => {
      const attachments = new AttachmentCheck(directory, await readIdentity(directory));
      const found = await read(directory, verify === true ? async () => {} : handOver, attachments);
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
    });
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
