/**
 * An application that responds to a value with the timestamp of its entry, and to a read with the current time: `node
 * time-app.js`.
 */
import { connect } from 'node:net';
import { createInterface } from 'node:readline';

interface Message {
  readonly type?: number;
  readonly request?: { readonly noset?: boolean };
  readonly entry?: number;
  readonly read?: boolean;
  readonly time_ms?: number;
}

const { PAXOS_ADDR: host = '', PAXOS_PORT: port } = process.env;
const socket = connect(Number(port), host);
socket.write('{"type":11}\n{"type":13,"later":true,"reads":true}\n');
createInterface({ input: socket }).on('line', (line) => {
  const { type, request, entry, read, time_ms } = JSON.parse(line) as Message;
  if (type !== 12 || request?.noset === true) return;
  socket.write(`${JSON.stringify({ type: 14, request, entry, read, value: String(time_ms) })}\n`);
});
socket.on('close', () => process.exit());
