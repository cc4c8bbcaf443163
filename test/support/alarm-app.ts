/**
 * An application that sets alarms: `node alarm-app.js`. It supports snapshots, and exits when the alarm `deadly` fires.
 *
 * - `in MS NAME` sets the alarm NAME; `in MS NAME COUNT` sets `NAME.0`, `NAME.1`, … in one response.
 * - `off NAME` cancels an alarm.
 * - `heard N` returns the fired alarms from index N, each as `NAME DELAY_MS`.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { createInterface } from 'node:readline';

interface Message {
  readonly type?: number;
  readonly request?: object;
  readonly entry?: number;
  readonly value?: string;
  readonly read?: boolean;
  readonly later?: boolean;
  readonly time_ms?: number;
  readonly save?: string;
  readonly load?: string;
}

const { PAXOS_ADDR: host = '', PAXOS_PORT: port } = process.env;
let due = new Map<string, number>();
let fired: string[] = [];

function answer({ value = '', later, time_ms = 0 }: Message): object {
  if (later === true) {
    if (value === 'deadly') process.exit(1);
    // NaN if the alarm was not set.
    fired.push(`${value} ${time_ms - (due.get(value) ?? NaN)}`);
    due.delete(value);
    return {};
  }
  const [word, first = '', name = '', count] = value.split(' ');
  // While the application starts, reads arrive as log entries.
  if (word === 'heard') return { value: JSON.stringify(fired.slice(Number(first))) };
  if (word !== 'in') {
    due.delete(first);
    return { value: 'off', later: [{ value: first }] };
  }
  const at_ms = time_ms + Number(first);
  const names =
    count === undefined ? [name] : Array.from({ length: Number(count) }, (_, i) => `${name}.${i}`);
  for (const one of names) due.set(one, at_ms);
  return { value: String(at_ms), later: names.map((one) => ({ value: one, at_ms })) };
}

function useFile({ save, load }: Message): object {
  if (save !== undefined) writeFileSync(save, JSON.stringify([[...due], fired]));
  if (load !== undefined) {
    const state = JSON.parse(readFileSync(load, 'utf8')) as [[string, number][], string[]];
    due = new Map(state[0]);
    fired = state[1];
  }
  return { save, load };
}

function reply(message: Message): object {
  if ((message.save ?? message.load) !== undefined) return useFile(message);
  return { read: message.read, ...answer(message) };
}

const socket = connect(Number(port), host);
socket.write('{"type":11}\n{"type":13,"later":true,"reads":true,"saves":true}\n');
createInterface({ input: socket }).on('line', (line) => {
  const message = JSON.parse(line) as Message;
  const { type, request, entry } = message;
  if (type === 12) socket.write(`${JSON.stringify({ type: 14, request, entry, ...reply(message) })}\n`);
});
socket.on('close', () => process.exit());
