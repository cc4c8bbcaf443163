/**
 * An application whose values are commands to misbehave: `node cluster-app.js`. It counts any other value and responds
 * with its position: `3:value` for the third.
 */
import { existsSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { readAppAddress } from '../../clients/typescript/app.js';

const POLL_MS = 10;

interface Value {
  readonly entry: number;
  readonly noset: boolean;
  readonly value: string;
}

const { host, port } = readAppAddress(process.argv.slice(2), process.env);
const socket = connect({ host, port, noDelay: true });
socket.on('error', () => undefined);
socket.on('close', () => process.exit(0));

let appended = 0;
let rest = '';
const queue: Value[] = [];
let busy = false;
/** A response that is withheld until after the next one. */
let held: { entry: number; value: string } | undefined;

function send(message: object): void {
  socket.write(`${JSON.stringify(message)}\n`);
}

function answer(entry: number, value: string): void {
  send({ type: 14, request: {}, entry, value });
}

/** Creates the file if necessary, and returns whether it existed. */
function seenBefore(file: string): boolean {
  if (existsSync(file)) return true;
  writeFileSync(file, '');
  return false;
}

function appears(file: string): Promise<void> {
  return new Promise((resolve) => {
    const poll = (): void => {
      if (existsSync(file)) resolve();
      else setTimeout(poll, POLL_MS);
    };
    poll();
  });
}

async function execute({ entry, value }: Value): Promise<string> {
  const [command = '', first = '', second = ''] = value.split(' ');
  switch (command) {
    case 'exit': // exit CODE FILE: exits once; FILE records that it has
      if (!seenBefore(second)) process.exit(Number(first));
      return 'survived';
    case 'die': // die FILE: kills itself in every run until FILE exists
      if (!existsSync(first)) process.kill(process.pid, 'SIGKILL');
      return 'survived';
    case 'wait': // wait FILE: blocks until FILE exists
      await appears(first);
      return `waited, ${appended} before`;
    case 'garbage':
      socket.write('{{{ this is no message\n[1,2\n{"type":"7"}\n{"type":7,"request":{"no":1,"value":"x"}}\n');
      return 'after garbage';
    case 'twice':
      answer(entry, 'first');
      return 'second';
    case 'stranger': // responds to an entry that it never received
      answer(entry + 1_000_000, 'never sent');
      return 'its own';
    case 'pid': // returns a response that differs between nodes
      return String(process.pid);
    case 'large':
      return 'x'.repeat(Number(first));
    default:
      appended++;
      process.stdout.write(`${value}\n`);
      return `${appended}:${value}`;
  }
}

async function work(): Promise<void> {
  if (busy) return;
  busy = true;
  for (let next = queue.shift(); next !== undefined; next = queue.shift()) {
    const result = await execute(next);
    if (next.noset) continue;
    if (next.value === 'late') {
      held = { entry: next.entry, value: result };
      continue;
    }
    answer(next.entry, result);
    if (held !== undefined) answer(held.entry, held.value);
    held = undefined;
  }
  busy = false;
}

socket.setEncoding('utf8').on('data', (chunk: unknown) => {
  const lines = (rest + String(chunk)).split('\n');
  rest = lines.pop() ?? '';
  for (const line of lines) {
    const message = JSON.parse(line) as {
      type?: number;
      entry?: number;
      value?: string;
      request?: { noset?: boolean };
    };
    if (message.type !== 12) continue;
    queue.push({
      entry: message.entry ?? 0,
      value: message.value ?? '',
      noset: message.request?.noset === true,
    });
  }
  void work();
});
send({ type: 11 });
send({ type: 13 });
