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
  paxosd record                               record the node whose --http is 127.0.0.1:8001
  paxosd record 10.0.0.2:8001 --out slow.jsonl
  paxosd record --without-values              redact values for sharing
  paxosd record --from data/7001/recordings/2030-01-01T120000.000Z.jsonl --without-values --out failure.jsonl

The flight recorder covers the last few minutes, or seconds under full load. "paxosd replay" replays the file.
Exit codes: 0 written, 1 failed, 2 usage error.`;

/** The first node's HTTP address under `paxosd cluster`. */
const DEFAULT_HTTP: Address = { address: '127.0.0.1', port: '8001' };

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
    .summary('save the recent events of a node to a file')
    .description('Download the flight recorder of a running node and write it to a file.')
    .argument('[host:port]', 'HTTP address (--http) or local port (default: 8001)', targetOf('record'))
    .option('--out <file>', 'output file, replaced if it exists (default: a generated name)')
    .addOption(new Option('--from <file>', 'read an existing recording instead of querying a node'))
    .option('--without-values', 'replace each user value with a placeholder of the same length')
    .addOption(timeoutFlag('timeout for the entire download', DEFAULT_TIMEOUT_MS))
    .addHelpText('after', EXAMPLES);
  addAs(record).action(async (targets: readonly Address[] | undefined, flags: RecordFlags) => {
    const { from, out, withoutValues, timeoutMs, as } = flags;
    if (out !== undefined) await requireReplaceable(out);
    const node = targets?.at(-1) ?? DEFAULT_HTTP;
    const recording =
      from === undefined
        ? readRecording(await fetchRecording(node, timeoutMs, await readCredentials(as)))
        : (await openRecording(from)).recording;
    const written = writeRecording(recording, withoutValues === true ? newRedaction() : undefined);
    const path = out ?? newName(recording);
    await replaceFile(path, written, 0o600);
    print(describe(recording, path, written.length, withoutValues === true || recording.is_redacted));
  });
}

/** Renaming over a device or pipe, such as /dev/null, would destroy it for the entire machine. */
async function requireReplaceable(path: string): Promise<void> {
  const found = await stat(path).catch(() => undefined);
  if (found === undefined || found.isFile()) return;
  throw new OptionError(`--out: ${path} is not a regular file and cannot be replaced; choose another path`);
}

async function fetchRecording(
  node: Address,
  timeout_ms: number,
  credentials: Credentials | undefined,
): Promise<string> {
  const options = { timeout_ms, max_bytes: MAX_RECORDING_BYTES, credentials };
  const { code, body } = await fetchText(node, '/recording', options).catch((error: unknown) => {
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
  const subject = (nodes[0]?.address ?? 'node').replaceAll(/[^\w.-]+/g, '-');
  return `recording-${subject}-${made.replaceAll(/[^\w.-]/g, '')}.jsonl`;
}

function describe(recording: Recording, path: string, bytes: number, is_redacted: boolean): string {
  const size = (bytes / 1024 / 1024).toFixed(1);
  const replay = commandLine([...ownCommand(), 'replay', path]);
  const values = is_redacted
    ? 'It contains no user values, but does contain node addresses.'
    : 'It contains all user values; add --without-values before sharing it.';
  return `${path} has ${extentOf(recording)} (${size} MiB). ${values}\nTo replay it: ${replay}\n`;
}
