#!/usr/bin/env node
/**
 * Test driver for the transcript: exposes the client on stdin and stdout, or runs an application
 * (clients/README.md, "Driver").
 */
import split2 from 'split2';
import { AppError, runApp } from './app.js';
import { Client, type Answer } from './client.js';
import { RequestError, UnknownOutcomeError } from './errors.js';
import type { AppRequest, TimedRequest } from './requests.js';

interface Call {
  readonly do: 'open' | 'request' | 'read' | 'watch' | 'query' | 'outcome' | 'close';
  readonly client: string;
  readonly call: string;
  readonly servers?: string;
  readonly session?: { readonly id: number; readonly no: number };
  readonly beside_ms?: number;
  readonly silence_ms?: number;
  readonly value?: string;
  readonly entry?: number;
  readonly of?: string;
  readonly timeout_ms?: number;
  readonly age_ms?: number;
}

const clients = new Map<string, Client>();
/** Errors with an unknown outcome, by call name. */
const unknown = new Map<string, UnknownOutcomeError>();

function print(result: object): void {
  process.stdout.write(`${JSON.stringify(result)}\n`);
}

function open(call: Call): void {
  const { servers = '', session, beside_ms, silence_ms, timeout_ms } = call;
  const limits = {
    ...(beside_ms !== undefined && { beside_ms }),
    ...(silence_ms !== undefined && { silence_ms }),
    ...(timeout_ms !== undefined && { timeout_ms }),
  };
  clients.set(call.client, new Client({ servers, ...(session && { session }), ...limits }));
}

function ask(client: Client, call: Call): Promise<Answer> {
  const options = call.timeout_ms === undefined ? {} : { timeout_ms: call.timeout_ms };
  if (call.do === 'query') return client.query(call.entry ?? 0, options);
  if (call.do === 'request') return client.request(call.value ?? '', options);
  if (call.do === 'read') {
    return client.read(call.value ?? '', {
      ...options,
      ...(call.age_ms !== undefined && { age_ms: call.age_ms }),
    });
  }
  const error = unknown.get(call.of ?? '');
  if (error === undefined) throw new RangeError(`no unknown outcome of ${call.of ?? 'nothing'}`);
  return client.outcome(error, options);
}

async function watch(client: Client, { call, value = '' }: Call): Promise<void> {
  try {
    for await (const news of client.watch(value)) print({ call, news: news.value, entry: news.entry });
  } catch (error) {
    reject(call, error);
  }
}

async function report(call: Call, answer: Promise<Answer>): Promise<void> {
  try {
    const { value, entry, id, no } = await answer;
    print({ call: call.call, answer: value, entry, id, no });
  } catch (error) {
    reject(call.call, error);
  }
}

function reject(call: string, error: unknown): void {
  if (!(error instanceof RequestError)) throw error;
  if (error instanceof UnknownOutcomeError) unknown.set(call, error);
  const { certainty, code, asked } = error;
  print({ call, error: certainty, code, id: asked.id, no: asked.no });
}

function take(call: Call): void {
  if (call.do === 'open') return open(call);
  const client = clients.get(call.client);
  if (client === undefined) throw new RangeError(`no client ${call.client}`);
  if (call.do === 'watch') return void watch(client, call);
  if (call.do !== 'close') return void report(call, ask(client, call));
  client.close();
  clients.delete(call.client);
  print({ call: call.call, closed: true });
}

function drive(): void {
  const lines = process.stdin.pipe(split2('\n'));
  lines.on('data', (line: string) => take(JSON.parse(line) as Call));
  lines.on('end', () => {
    for (const client of clients.values()) client.close();
  });
}

function answer(value: string, { id, no, entry }: AppRequest): string {
  if (value === 'refuse me') throw new AppError('no such thing');
  if (value === 'crash') throw new Error('as asked');
  return `${id}.${no}@${entry} ${value}`;
}

function readInTime(value: string, request: TimedRequest): string {
  return `${answer(value, request)} at ${request.time_ms}`;
}

function answerInTime(value: string, request: TimedRequest): string {
  const { time_ms, later, call } = request;
  for (let i = 0; i < (value.startsWith('many') ? 257 : 1); i++) later(value, time_ms + 5);
  later('old');
  call('c', value, time_ms + 7);
  call('d', value);
  return readInTime(value, request);
}

if (process.argv[2] === 'app') await runApp(answer);
else if (process.argv[2] === 'reading-app') {
  await runApp(answer, { read: (value, request) => `${answer(value, request)}?` });
} else if (process.argv[2] === 'later-app') {
  await runApp(answerInTime, {
    read: readInTime,
    later: (value, { called, outcome, answer, call }) =>
      call('heard', [value, called, outcome, answer].join(':')),
  });
} else drive();
