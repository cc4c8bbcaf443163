#!/usr/bin/env node
/** The key-value command: `kvclient SERVERS put KEY VALUE…` and `kvclient SERVERS get KEY`. */
import { Command, CommanderError, InvalidArgumentError } from 'commander';
import { Client, type ReadOptions } from './client.js';
import { DefiniteError, ExecutedError, UnknownOutcomeError, type Asked } from './errors.js';
import { decodeKvAnswer, encodeKvRequest, KvError, type KvRequest } from './kv.js';
import { lookupInSubprocess } from './lookup.js';
import { parseServers, withoutSecrets } from './messages.js';
import { exit, print, surviveOutput } from './output.js';
import { readVersion } from './version.js';
import { findForeignWord, splitWords } from './args.js';

/** The command's exit codes (clients/README.md, "Key-value command"). */
const Exit = { Ok: 0, NotFound: 1, Usage: 2, Definite: 3, Unknown: 4, Unreachable: 5, Executed: 6 } as const;

const DEFAULT_TIMEOUT_MS = 10_000;

/** Delay before the command reports on a terminal why it is still waiting. */
const PROGRESS_DELAY_MS = 1500;

const EXAMPLES = `
Everything after KEY is the value. Only --timeout-ms and --ask may follow it, as two arguments each.
Nothing after -- is an option.

Examples:
  kvclient 7001 put greeting hello world      prints: hello world
  kvclient 7001,7002,7003 get greeting        any node's port; redirects are followed
  kvclient --timeout-ms 500 10.0.0.5:7001 get greeting
  kvclient --age-ms 2000 7003 get greeting    read from 7003, at most two seconds stale
  kvclient --as billing.client 10.0.0.5:7001 get greeting
                                              for a cluster with a key; "paxosd key client" creates the file
  kvclient --ask 65537:1 7001 put greeting hello world
                                              retry a request; it is executed at most once

Exit codes:
  0  success                    4  outcome unknown; prints the command that resolves it
  1  key not found              5  no server reachable; not executed
  2  usage error                6  executed, but the response is unavailable, invalid or not printed
  3  refused; not executed`;

interface Options {
  readonly timeoutMs: number;
  readonly as?: string;
  readonly ageMs?: number;
  readonly ask?: { readonly id: number; readonly no: number };
}

function parseMilliseconds(text: string): number {
  if (/^[1-9][0-9]{0,8}$/.test(text)) return Number(text);
  throw new InvalidArgumentError('Expected a positive number of milliseconds.');
}

function parseAge(text: string): number {
  return text === '0' ? 0 : parseMilliseconds(text);
}

function parseAsk(text: string): { id: number; no: number } {
  const match = /^([1-9][0-9]*):([1-9][0-9]*)$/.exec(text);
  const id = Number(match?.[1]);
  const no = Number(match?.[2]);
  if (Number.isSafeInteger(id) && Number.isSafeInteger(no)) return { id, no };
  throw new InvalidArgumentError('Expected ID:NO, as printed by an earlier kvclient.');
}

function parseRequest(command: Command, [operation, key, ...words]: readonly string[]): KvRequest {
  if (operation !== 'put' && operation !== 'get') {
    command.error(`error: unknown operation "${operation ?? ''}": use put or get`);
  }
  if (key === undefined) command.error(`error: ${operation} needs a key`);
  if (operation === 'put' && words.length > 0) return { op: 'put', key, value: words.join(' ') };
  if (operation === 'put') command.error(`error: put needs a value: put ${key} VALUE…`);
  if (words.length > 0) command.error('error: get takes one key');
  return { op: 'get', key };
}

/** Sends the request, prints the outcome and returns the exit code. */
async function run(servers: string, request: KvRequest, words: string[], options: Options): Promise<number> {
  const client = new Client({
    servers,
    timeout_ms: options.timeoutMs,
    lookup: lookupInSubprocess,
    ...(options.as !== undefined && { credentials: options.as }),
  });
  const value = encodeKvRequest(request);
  const progress = setTimeout(() => {
    const { trouble } = client;
    if (process.stderr.isTTY && trouble !== undefined) {
      printError(`${trouble}\nRetrying for up to ${options.timeoutMs} ms in total.`);
    }
  }, PROGRESS_DELAY_MS);
  try {
    const answer =
      options.ask === undefined
        ? await (request.op === 'get' ? client.read(value, ageOf(options)) : client.request(value))
        : await client.askAgain({ ...options.ask, value }, { timeout_ms: options.timeoutMs });
    return await report(answer.value);
  } catch (error) {
    return explain(error, servers, words, options);
  } finally {
    clearTimeout(progress);
    client.close();
  }
}

function ageOf({ ageMs: age_ms }: Options): ReadOptions {
  return age_ms === undefined ? {} : { age_ms };
}

function printError(text: string): void {
  process.stderr.write(`kvclient: ${withoutSecrets(text)}\n`);
}

async function report(text: string): Promise<number> {
  const answer = decodeKvAnswer(text);
  if (answer?.ok) {
    const error = await print(process.stdout, `${answer.value}\n`);
    // A closed pipe, as in `kvclient … | head -c 10`, is not an error.
    if (error === undefined || error.code === 'EPIPE') return Exit.Ok;
    printError(`the request was executed, but the response cannot be printed: ${error.message}`);
    return Exit.Executed;
  }
  if (answer === undefined) {
    printError(`the request was executed, but the response is not from a key-value application: ${text}`);
    return Exit.Executed;
  }
  printError(answer.error);
  return answer.error === KvError.NotFound ? Exit.NotFound : Exit.Definite;
}

function explain(error: unknown, servers: string, words: string[], options: Options): number {
  if (error instanceof UnknownOutcomeError) {
    printError(`${error.message}\n${howToAsk(error.asked, servers, words, options)}`);
    return Exit.Unknown;
  }
  if (error instanceof DefiniteError) {
    printError(`${error.message}\nThe request was not executed.`);
    return error.code === 'unreachable' ? Exit.Unreachable : Exit.Definite;
  }
  if (error instanceof ExecutedError) {
    printError(`${error.message}\nThe request was executed.`);
    return Exit.Executed;
  }
  throw error;
}

function howToAsk(asked: Asked, servers: string, words: string[], { as }: Options): string {
  const isPlain = splitWords(words).words.length === words.length;
  const flags = [...(as === undefined ? [] : ['--as', as]), '--ask', `${asked.id}:${asked.no}`];
  const all = ['kvclient', ...flags, ...(isPlain ? [] : ['--']), servers, ...words];
  const command = all.map(quote).join(' ');
  return `The request may have been executed (id ${asked.id}, no ${asked.no}). This command returns its response, or executes it if it was not:\n  ${command}`;
}

/** Quotes an argument for a POSIX shell. */
function quote(word: string): string {
  return /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`;
}

function newCommand(): Command {
  return new Command('kvclient')
    .description('Put and get keys of the key-value application of a paxosd cluster.')
    .version(readVersion())
    .option('--timeout-ms <n>', 'total timeout across all servers', parseMilliseconds, DEFAULT_TIMEOUT_MS)
    .option(
      '--age-ms <n>',
      'maximum staleness of a get, which any node may then serve (0: linearizable)',
      parseAge,
    )
    .option('--as <file>', 'client file for a cluster with a key (default: $PAXOSD_CLIENT)')
    .option(
      '--ask <id:no>',
      'session id and number of an earlier request to retry, with the same arguments',
      parseAsk,
    )
    .argument('<servers>', 'HOST:PORT or PORT of any nodes, separated by commas')
    .argument('<operation>', 'put or get')
    .argument('<key>')
    .argument('[value...]', 'words of the value, joined by spaces')
    .addHelpText('after', EXAMPLES)
    .passThroughOptions()
    .exitOverride()
    .configureOutput({ outputError: (text, write) => write(withoutSecrets(text)) })
    .showHelpAfterError('(try kvclient --help)');
}

async function main(given: readonly string[]): Promise<number> {
  const command = newCommand();
  try {
    const foreign = findForeignWord(given);
    if (foreign !== undefined) {
      command.error(
        `error: "${foreign}" is not valid UTF-8: set the terminal to UTF-8, or convert it with iconv`,
      );
    }
    command.parse(given, { from: 'user' });
    const [servers = '', ...behind] = command.args;
    // If `--` precedes the servers, no later argument is an option.
    const isText = given.at(-command.args.length - 1) === '--';
    const { words, options } = isText ? { words: behind, options: [] } : splitWords(behind);
    command.parse([...given.slice(0, -command.args.length), ...options, servers, ...words], { from: 'user' });
    const request = parseRequest(command, words);
    if (command.opts<Options>().ageMs !== undefined && request.op !== 'get') {
      command.error('error: --age-ms applies only to get');
    }
    parseServers(servers);
    return await run(servers, request, words, command.opts<Options>());
  } catch (error) {
    if (error instanceof CommanderError) return error.exitCode === 0 ? Exit.Ok : Exit.Usage;
    if (!(error instanceof RangeError)) throw error;
    printError(error.message);
    return Exit.Usage;
  }
}

surviveOutput();
await exit(await main(process.argv.slice(2)));
