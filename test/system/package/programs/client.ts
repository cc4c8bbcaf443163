/**
 * client.js PROGRAM ACTION SESSION PREFIX URL...: calls `begin`, `write` or `list` of a program, and prints the result.
 * The process runs on a site's network, which the test process cannot enter.
 */
import { setTimeout as pause } from 'node:timers/promises';
import type { RealProgram } from './program.js';

/** Leaves the processors to the systems. */
const THINK_MS = 500;

/** Ends a client that its test has not stopped. */
const MAX_NOTES = 5_000;

const [name = '', action = '', session_text = '', prefix = '', ...urls] = process.argv.slice(2);
const program = ((await import(`./${name}.js`)) as { default: RealProgram }).default;
const session: unknown = JSON.parse(session_text);
let count = 0;

/** Writes through one host, and prints each acknowledged text. No request is repeated. */
async function writeTo(url: string): Promise<void> {
  while (count < MAX_NOTES) {
    const text = `${prefix}-${count++}`;
    await program.write(url, text, session).then(
      () => process.stdout.write(`${text}\n`),
      (error: unknown) => process.stderr.write(`${String(error).slice(0, 200)}\n`),
    );
    await pause(THINK_MS);
  }
}

if (action === 'write') await Promise.all(urls.map(writeTo));
else if (action === 'list') process.stdout.write((await program.list(urls[0]!, session)).join('\n'));
else process.stdout.write(JSON.stringify((await program.begin(urls[0]!)) ?? null));
