/**
 * writer.js PREFIX URL...: posts notes to the URLs in turn, and prints each acknowledged note. No request is repeated.
 * The process runs on a site's network, which the test process cannot enter.
 */
import { setTimeout as pause } from 'node:timers/promises';

/** Leaves the processors to the systems. */
const THINK_MS = 200;

/** Longer than a failover. */
const REQUEST_TIMEOUT_MS = 30_000;

/** Ends a writer that its test has not stopped. */
const MAX_NOTES = 5_000;

const [prefix = '', ...urls] = process.argv.slice(2);

for (let n = 0; n < MAX_NOTES; n++) {
  const text = `${prefix}-${n}`;
  const response = await fetch(urls[n % urls.length]!, {
    method: 'POST',
    body: new URLSearchParams({ text }),
    redirect: 'manual',
    signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS),
  }).catch(() => undefined);
  if (response !== undefined && response.status < 400) process.stdout.write(`${text}\n`);
  await response?.body?.cancel().catch(() => undefined);
  await pause(THINK_MS);
}
