import { stat } from 'node:fs/promises';
import { Option, type Command } from 'commander';
import { formatAddress, OptionError, type Address } from '../../index.js';
import { replaceFile } from '../../journal/storage.js';
import { readCredentials, type Credentials } from '../../keys/credentials.js';
import { printable } from '../../common/logging.js';
import type { Recording } from '../../recording/recording.js';
import { readRecording, writeRecording } from '../../recording/text.js';
import { newRedaction } from '../../recording/redact.js';
import { addAs, timeoutFlag, type AsFlag } from '../arguments/as.js';
import { targetOf } from '../arguments/values.js';
import { CommandFailure } from '../terminal/failure.js';
import { print } from '../terminal/print.js';
import { commandLine, ownCommand } from '../terminal/shell.js';
import { errorIn, explainHttp, fetchText } from './http-text.js';
import { extentOf, openRecording } from './recording-file.js';

const EXAMPLES = `
Examples:
  paxosd record                               of the node whose --http is 127.0.0.1:8001
  paxosd record 10.0.0.2:8001 --out slow.jsonl
  paxosd record --without-values              to be sent to others
  paxosd record --from data/7001/recordings/2030-01-01T120000.000Z.jsonl --without-values --out failure.jsonl

A node keeps what it did in the last minutes, or seconds under full load; "paxosd replay" runs it again.
Exit codes: 0 written, 1 failed, 2 wrong usage.`;

/** The first node's HTTP address under `paxosd cluster`. */
const USUAL_HTTP: Address = { address: '127.0.0.1', port: '8001' };

const DEFAULT_TIMEOUT_MS = 60_000;

/** Close to V8's maximum string length. */
const MAX_RECORDING_BYTES = 500 * 1024 * 1024;

interface RecordFlags extends AsFlag {
  readonly out?: string;
  readonly from?: string;
  readonly withoutValues?: true;
  readonly timeoutMs: number;
}

/** `paxosd record`: saves a node's flight recorder to a file. */
export function addRecord(program: Command): void {
  const record = program
    .command('record')
    .summary('write down what a node has done lately')
    .description('Asks a running node for all that it did in the last minutes, and writes it to a file.')
    .argument(
      '[host:port]',
      'address given with --http, or a port of this machine (default: 8001)',
      targetOf('record'),
    )
    .option(
      '--out <file>',
      'where to write it; a file that is there is replaced (default: one with a new name)',
    )
    .addOption(new Option('--from <file>', 'take a recording that is there, in place of asking a node'))
    .option('--without-values', 'put something else, as long, in the place of every value of a user')
    .addOption(timeoutFlag('how long to wait for all of it', DEFAULT_TIMEOUT_MS))
    .addHelpText('after', EXAMPLES);
  addAs(record).action(async (targets: readonly Address[] | undefined, flags: RecordFlags) => {
    const { from, out, withoutValues, timeoutMs, as } = flags;
    if (out !== undefined) await requireReplaceable(out);
    const node = targets?.at(-1) ?? USUAL_HTTP;
    const recording =
      from === undefined
        ? readRecording(await askRecording(node, timeoutMs, await readCredentials(as)))
        : (await openRecording(from)).recording;
    const written = writeRecording(recording, withoutValues === true ? newRedaction() : undefined);
    const path = out ?? newName(recording);
    await replaceFile(path, written, 0o600);
    print(describe(recording, path, written.length, withoutValues === true || recording.is_veiled));
  });
}

/** Renaming over a device or pipe, such as /dev/null, would destroy it for the entire machine. */
async function requireReplaceable(path: string): Promise<void> {
  const found = await stat(path).catch(() => undefined);
  if (found === undefined || found.isFile()) return;
  throw new OptionError(`--out: ${path} is no file, and can't be replaced by one; name a file`);
}

async function askRecording(
  node: Address,
  timeout_ms: number,
  credentials: Credentials | undefined,
): Promise<string> {
  const asking = { timeout_ms, max_bytes: MAX_RECORDING_BYTES, credentials };
  const { code, body } = await fetchText(node, '/recording', asking).catch((error: unknown) => {
    throw new CommandFailure(`${formatAddress(node)}: ${explainHttp(error, timeout_ms, credentials)}`);
  });
  if (code === 200) return body;
  throw new CommandFailure(`${formatAddress(node)}: ${printable(reasonIn(body))}`);
}

function reasonIn(body: string): string {
  try {
    return errorIn(body);
  } catch {
    return body.slice(0, 200);
  }
}

/** Builds a file name from the node address and the recording time. */
function newName({ nodes, made }: Recording): string {
  const whose = (nodes[0]?.address ?? 'node').replaceAll(/[^\w.-]+/g, '-');
  return `recording-${whose}-${made.replaceAll(/[^\w.-]/g, '')}.jsonl`;
}

function describe(recording: Recording, path: string, bytes: number, is_veiled: boolean): string {
  const size = (bytes / 1024 / 1024).toFixed(1);
  const replay = commandLine([...ownCommand(), 'replay', path]);
  const values = is_veiled
    ? 'No value of a user is in it; addresses of nodes are.'
    : 'All values are in it: to send it to others, add --without-values.';
  return `${path} has ${extentOf(recording)} (${size} MiB). ${values}\nTo run it again: ${replay}\n`;
}
