/**
 * Preloaded into nodes and applications to record when messages are sent and received and when flushes start
 * and end. On SIGUSR2 it writes the latest events to a file named after the pid, in the directory BENCH_TAP.
 */
import { Socket as UdpSocket } from 'node:dgram';
import fs, { renameSync, writeFileSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { Socket } from 'node:net';
import { join } from 'node:path';
import { MAX_EVENTS, now_us, EventKind, type TraceEvent } from './trace-events.js';

/** Numbers per event. */
const SIZE = 4;

/** A ring buffer of events. */
const notes = new Float64Array(MAX_EVENTS * SIZE);
let taken = 0;

function note(what: EventKind, type = 0, key = 0): void {
  notes.set([what, now_us(), type, key], (taken++ % MAX_EVENTS) * SIZE);
}

/** Matches a message's type and its request number, or its entry if it has no number. */
const MESSAGE = /^\{"type":(\d+).*?"(?:no|entry)":(\d+)/;
const BEGINNING = 240;

function noteMessage(what: EventKind, data: unknown): void {
  const first: unknown = Array.isArray(data) ? data[0] : data;
  const text = Buffer.isBuffer(first)
    ? first.toString('latin1', 0, BEGINNING)
    : typeof first === 'string'
      ? first.slice(0, BEGINNING)
      : '';
  const found = MESSAGE.exec(text);
  if (found !== null) note(what, Number(found[1]), Number(found[2]));
}

type Method = (this: unknown, ...words: unknown[]) => unknown;

/** Wraps a method so that `look` receives its arguments. */
function watch(owner: object, name: string, look: (words: readonly unknown[]) => void): void {
  const methods = owner as Record<string, Method>;
  const original = methods[name];
  methods[name] = function (...words): unknown {
    look(words);
    return original?.apply(this, words);
  };
}

watch(Socket.prototype, 'push', ([bytes]) => noteMessage(EventKind.In, bytes));
watch(Socket.prototype, 'write', ([bytes]) => noteMessage(EventKind.Out, bytes));
watch(UdpSocket.prototype, 'send', ([bytes]) => noteMessage(EventKind.Out, bytes));
watch(UdpSocket.prototype, 'emit', ([event, bytes]) => {
  if (event === 'message') noteMessage(EventKind.In, bytes);
});

const { fdatasync } = fs;
fs.fdatasync = Object.assign((file: number, done: fs.NoParamCallback): void => {
  note(EventKind.Flush);
  fdatasync(file, (error) => {
    note(EventKind.Flushed);
    done(error);
  });
}, fdatasync);
syncBuiltinESMExports();

process.on('SIGUSR2', () => {
  const all: TraceEvent[] = [];
  for (let i = Math.max(0, taken - MAX_EVENTS); i < taken; i++) {
    const at = (i % MAX_EVENTS) * SIZE;
    const [what = 0, at_us = 0, type = 0, key = 0] = notes.subarray(at, at + SIZE);
    all.push({ what, at_us, type, key });
  }
  const path = join(process.env['BENCH_TAP'] ?? '.', `${process.pid}.json`);
  writeFileSync(`${path}.new`, JSON.stringify(all));
  renameSync(`${path}.new`, path); // atomic, so the reader never sees a partial file
});
