/**
 * Arguments of this process, which runs many library clients at one request per second each. It reports when
 * all are connected.
 */
import { once } from 'node:events';
import { Client, encodeKvRequest } from '../clients/typescript/index.js';
import { pause } from './wait.js';

export interface CrowdArgs {
  readonly servers: string;
  readonly clients: number;
  /** Credentials file. Empty if the cluster has no key. */
  readonly client_file: string;
}

/** The final report of this process. */
export interface Waits {
  /** Each client's maximum latency since all were connected. */
  readonly longest_ms: readonly number[];
  /** Requests that got no response. */
  readonly failed: number;
}

/** Delay between a response and the client's next request. */
const PAUSE_MS = 1_000;

/** A request that takes longer counts as failed. */
const TIMEOUT_MS = 60_000;

/** Number of sessions opened concurrently. */
const OPENING = 32;

const longest_ms: number[] = [];
let failed = 0;
let isEnding = false;

async function ask(client: Client, i: number): Promise<void> {
  const began_ms = performance.now();
  try {
    await client.request(encodeKvRequest({ op: 'put', key: `crowd-${i}`, value: 'v' }));
  } catch {
    failed++;
  }
  longest_ms[i] = Math.max(longest_ms[i] ?? 0, performance.now() - began_ms);
}

async function goOn(client: Client, i: number): Promise<void> {
  // Stagger the clients.
  await pause(Math.random() * PAUSE_MS);
  while (!isEnding) {
    await ask(client, i);
    await pause(PAUSE_MS);
  }
  client.close();
}

const [{ servers, clients, client_file }] = (await once(process, 'message')) as [CrowdArgs];
const options = { servers, credentials: client_file, timeout_ms: TIMEOUT_MS };
const all = Array.from({ length: clients }, () => new Client(options));
for (let i = 0; i < clients; i += OPENING)
  await Promise.all(all.slice(i, i + OPENING).map((client, j) => ask(client, i + j)));
longest_ms.fill(0);
failed = 0;
const end = once(process, 'message');
process.send?.('served');
const ends = all.map((client, i) => goOn(client, i));
await end;
isEnding = true;
await Promise.all(ends);
process.send?.({ longest_ms, failed } satisfies Waits, () => process.disconnect());
