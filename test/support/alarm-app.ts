/**
 * An application that is told the time, and hears later: `node alarm-app.js`. `in MS NAME` has it hear NAME after so many
 * milliseconds, `in MS NAME COUNT` so many alarms `NAME.0`, `NAME.1`, … at once, and `off NAME` gives one up. `heard N` is answered
 * with what it has heard, from the Nth on, each as `NAME MS`: how long after its time. It saves its state, and
 * dies when it hears `deadly`.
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
let heard: string[] = [];

function answer({ value = '', later, time_ms = 0 }: Message): object {
  if (later === true) {
    if (value === 'deadly') process.exit(1);
    // NaN if nobody wanted to hear it.
    heard.push(`${value} ${time_ms - (due.get(value) ?? NaN)}`);
    due.delete(value);
    return {};
  }
  const [word, first = '', name = '', count] = value.split(' ');
  // While the application starts, reads come as entries.
  if (word === 'heard') return { value: JSON.stringify(heard.slice(Number(first))) };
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
  if (save !== undefined) writeFileSync(save, JSON.stringify([[...due], heard]));
  if (load !== undefined) {
    const state = JSON.parse(readFileSync(load, 'utf8')) as [[string, number][], string[]];
    due = new Map(state[0]);
    heard = state[1];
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
