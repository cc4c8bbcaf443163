/**
 * A key-value application that also sends duplicate, unsolicited, misnumbered, reordered and malformed responses: `node
 * odd-kvapp.js SEED RUNS HEALTHY`. Its first valid response to each entry is correct. Random choices depend on the seed
 * and on the number of runs, which the file RUNS counts. Once the file HEALTHY exists, it behaves correctly.
 */
import { appendFileSync, existsSync, statSync } from 'node:fs';
import { connect } from 'node:net';
import { KvStore, readAppAddress } from '../../../../clients/typescript/index.js';
import { SeededRandom } from '../../../support/random.js';

/** The shares of responses that are accompanied by a fault, and that are swapped with the next one. */
const ODD_SHARE = 0.3;
const OVERTAKEN_SHARE = 0.2;

/** A value that is never written, so a client that receives it has received a forged response. */
const FORGED = JSON.stringify({ ok: true, value: 'forged' });

const GARBAGE = [
  '{{{\n',
  '[1,2]\n',
  'null\n',
  '{"type":"7"}\n',
  '{"type":7,"request":{"no":1,"value":"x"}}\n',
];

interface Sent {
  readonly type?: number;
  readonly entry?: number;
  readonly value?: string;
  readonly request?: { readonly id?: number; readonly no?: number; readonly noset?: boolean };
}

const [seed = '0', runs_file = '', healthy_file = ''] = process.argv.slice(2);
appendFileSync(runs_file, '.');
const random = new SeededRandom(Number(seed) + statSync(runs_file).size);
const { host, port } = readAppAddress(process.argv.slice(2), process.env);
const socket = connect({ host, port, noDelay: true });
socket.on('error', () => undefined);
socket.on('close', () => process.exit(0));
const store = new KvStore();
let rest = '';

function send(message: object): void {
  socket.write(`${JSON.stringify(message)}\n`);
}

/** Sends the responses. Until the application is healthy, it reorders them and adds invalid messages. */
function answer(due: { sent: Sent; value: string }[]): void {
  const may_be_odd = !existsSync(healthy_file);
  // Reorder only within a batch, because a further request may never arrive.
  for (let i = 1; may_be_odd && i < due.length; i++) {
    if (random.chance(OVERTAKEN_SHARE)) due.splice(i - 1, 2, due[i]!, due[i - 1]!);
  }
  for (const { sent, value } of due) {
    const { entry = 0, request = {} } = sent;
    const right = { type: 14, request: { id: request.id, no: request.no }, entry, value };
    const odd = may_be_odd && random.chance(ODD_SHARE) ? random.below(4) : undefined;
    if (odd === 0) send({ ...right, request: { id: request.id, no: (request.no ?? 0) + 1 }, value: FORGED });
    if (odd === 1) send({ ...right, request: {}, entry: entry + 1_000_000, value: FORGED });
    if (odd === 2) socket.write(random.pick(GARBAGE));
    send(right);
    if (odd === 3) send({ ...right, value: FORGED });
  }
}

socket.setEncoding('utf8').on('data', (chunk: unknown) => {
  const lines = (rest + String(chunk)).split('\n');
  rest = lines.pop() ?? '';
  const due = lines
    .map((line) => JSON.parse(line) as Sent)
    .filter(({ type }) => type === 12)
    .map((sent) => ({ sent, value: store.apply(sent.value ?? '') }))
    .filter(({ sent }) => sent.request?.noset !== true);
  answer(due);
});
send({ type: 11 });
send({ type: 13 });
