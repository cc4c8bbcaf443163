/** `node-host.js cluster|threads` runs two workers, each of which has the module's client. */
import cluster from 'node:cluster';
import { existsSync, writeSync } from 'node:fs';
import { isMainThread, threadId, Worker } from 'node:worker_threads';
import { Client, UnknownOutcomeError } from '../../../../clients/typescript/index.js';

const client = new Client({ servers: process.env['SERVERS'] ?? '', timeout_ms: 60_000 });

function report(text: string): void {
  writeSync(1, `${process.pid}.${threadId} ${text}\n`);
}

async function buy(): Promise<string> {
  try {
    return (await client.request('ticket')).value;
  } catch (error) {
    if (!(error instanceof UnknownOutcomeError)) throw error;
    return (await client.outcome(error)).value;
  }
}

await client.query(0);
if (cluster.isPrimary && isMainThread) {
  for (let i = 0; i < 2; i++) {
    if (process.argv[2] === 'cluster') cluster.fork();
    else new Worker(new URL(import.meta.url)).on('error', console.error);
  }
} else {
  while (!existsSync(process.env['STOP'] ?? '')) report(await buy());
  report('done');
}
