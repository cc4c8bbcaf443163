import type { Command } from 'commander';
import { describeError } from '../../common/errors.js';
import { readHeaders } from '../../app/calls/headers.js';
import { post } from '../../app/calls/post.js';
import { readUrl, type Service } from '../../app/calls/service.js';
import { OptionError } from '../../options/options.js';
import { standardError } from '../../common/output.js';
import { CommandFailure, Exit } from '../terminal/failure.js';
import { print } from '../terminal/print.js';

const EXAMPLES = `
Examples:
  echo 17 | paxosd post https://pay.example/charges --headers pay.headers
  echo 17 | PAXOS_CALL=order-17 paxosd post http://127.0.0.1:8000/charges

The variable PAXOS_CALL is sent as the Idempotency-Key header. The --headers file has one header per line, such as
"Authorization: Bearer …" or "Content-Type: application/json". Certificates are verified and redirects are not followed.
A host name that resolves to a loopback, private, link-local or metadata address requires --inside; a literal address
or localhost does not.
Exit codes: 0 success (2xx, 303), 65 rejected, 2 usage error, 1 unknown outcome (302) or temporary failure (no response,
408, 409, 425, 429, 5xx except 501 and 505): retry with the same key.`;

/** Shorter than the call timeout, so that the specific cause is reported. */
const TIMEOUT_MS = 50_000;

/** The maximum size of a log value. */
const MAX_INPUT_BYTES = 1024 * 1024;

interface PostFlags {
  readonly headers?: string;
  readonly inside?: boolean;
}

/** `paxosd post`: sends the same request as an outbound call to a URL. */
export function addPost(program: Command): void {
  program
    .command('post')
    .summary('send an HTTP POST request as an outbound call does')
    .description(
      'POST standard input to a URL and print the response. The exit code indicates success, rejection or a retryable failure.',
    )
    .argument('<url>', 'target URL, such as https://pay.example/charges')
    .option('--headers <file>', 'file with additional headers, such as secrets')
    .option('--inside', 'allow host names that resolve to internal addresses')
    .addHelpText('after', EXAMPLES)
    .action(async (url: string, flags: PostFlags) => {
      const { headers, inside = false } = flags;
      process.exitCode = await postTo({ url: urlFrom(url), headers, inside });
    });
}

/** Posts standard input and prints the response body. */
async function postTo({ url, headers: file, inside }: Service): Promise<Exit> {
  const warn = (text: string): void => standardError.write(`paxosd: ${text}\n`);
  const headers = file === undefined ? {} : await readHeaders(file, warn).catch(refuse);
  const key = process.env['PAXOS_CALL'];
  const value = await input();
  const { outcome, status, answer } = await post({
    url,
    inside,
    headers,
    value,
    key,
    timeout_ms: TIMEOUT_MS,
  }).catch((error: unknown) => {
    throw new CommandFailure(describeError(error));
  });
  if (outcome === 'again' || outcome === 'unknown') throw new CommandFailure(status);
  if (outcome === 'refused') standardError.write(`paxosd: refused: ${status}\n`);
  if (answer === undefined) {
    standardError.write('paxosd: response body omitted: it is not UTF-8 or exceeds 1 MiB\n');
  }
  print(answer ?? '');
  return outcome === 'done' ? Exit.Ok : Exit.Declined;
}

function urlFrom(text: string): URL {
  try {
    return readUrl(text);
  } catch (error) {
    return refuse(error);
  }
}

function refuse(error: unknown): never {
  throw new OptionError(`post: ${describeError(error)}`);
}

async function input(): Promise<Uint8Array> {
  const parts: Uint8Array[] = [];
  let length = 0;
  for await (const part of process.stdin as AsyncIterable<Uint8Array>) {
    parts.push(part);
    length += part.length;
    if (length > MAX_INPUT_BYTES) {
      throw new OptionError('post: standard input exceeds 1 MiB, the maximum size of a log value');
    }
  }
  return Buffer.concat(parts);
}
