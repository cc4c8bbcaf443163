/** An application written from spec.md that counts each value: `node app.js [MUTANT] -paxos_port=…`. */
import { readFileSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { messageReader, isMutant, type Line } from './program.js';

const counts = new Map<string, number>();
let held: object | undefined;

function apply(value: string): string {
  if (isMutant('dies') && value.startsWith('{')) JSON.parse(value);
  if (isMutant('strict-text')) encodeURIComponent(value);
  const count = (counts.get(value) ?? 0) + 1;
  counts.set(value, count);
  return isMutant('clock')
    ? `${value} at ${Math.floor(Date.now() / 1000)}`
    : `${count} ${value.slice(0, 20)}`;
}

function send(message: object): void {
  socket.write(`${JSON.stringify(message)}\n`);
}

/** Returns the actions of a response: one alarm for each short client value. */
function actionsFor({ value = '', later, time_ms = 0 }: Line): object {
  if (later === true || time_ms === 0 || value.length > 10) return {};
  const at_ms = (isMutant('own-clock') ? Date.now() : time_ms) + 5000;
  return { later: [{ value: `${value} again`, at_ms }] };
}

/** The mutants imitate a buffered file that is not closed, in runtimes that do and do not flush it at exit. */
function write(file: string, text: string): void {
  if (isMutant('flushes-at-exit')) {
    writeFileSync(file, text.slice(0, -1));
    process.on('exit', () => writeFileSync(file, text));
  } else if (isMutant('saves-utf8')) writeFileSync(file, text.replaceAll(/(?<!\\)\\ud83c/g, '\ufffd'));
  else writeFileSync(file, isMutant('never-flushes') ? '' : text);
}

function saveOrLoad({ request, entry, save, load }: Line): void {
  if (save !== undefined) write(save, JSON.stringify(isMutant('saves-nothing') ? [] : [...counts]));
  if (load !== undefined && isMutant('load-fails')) return send({ type: 14, entry, load, value: 'bad file' });
  if (load !== undefined && !isMutant('load-discards')) {
    for (const [value, count] of JSON.parse(readFileSync(load, 'utf8') || '[]') as [string, number][]) {
      counts.set(value, count);
    }
  }
  send({ type: 14, request, entry, save, load });
}

function receive(message: Line): void {
  const { type, request = {}, entry, value = '', read, save, load, later } = message;
  if (type === 9 && isMutant('gives-up')) process.exit(1);
  if (type !== 12) return;
  if (save !== undefined || load !== undefined) return saveOrLoad(message);
  if (request.noset === true && isMutant('passes-over')) return;
  if (later === true && isMutant('time-without-response')) return void apply(value);
  const reply = read === true && !isMutant('read-changes') ? String(counts.get(value) ?? 0) : apply(value);
  if (request.noset === true && !isMutant('answers-all')) return;
  const response = {
    type: 14,
    request,
    entry: isMutant('no-entry') ? 0 : entry,
    value: reply,
    read,
    ...actionsFor(message),
  };
  respond(response, entry);
}

function respond(response: NonNullable<typeof held>, entry: Line['entry']): void {
  if (isMutant('turns-round') && held === undefined && entry === undefined) {
    held = response;
    return;
  }
  send(response);
  if (held !== undefined) send(held);
  held = undefined;
}

const socket = connect({ host: process.env['PAXOS_ADDR'] ?? '', port: Number(process.env['PAXOS_PORT']) });
socket.on('data', messageReader(receive));
socket.on('close', () => process.exit());
send({ type: 11 });
/** Whether the application uses alarms. */
const timed = isMutant('later') || isMutant('own-clock') || isMutant('time-without-response');
const can = !isMutant('no-capabilities');
if (!isMutant('asks-nothing')) send({ type: 13, reads: can, saves: can, later: timed });
