/** A faulty driver that supports only watches: `node watcher.js [MUTANT]`. */
import { connect } from 'node:net';
import split2 from 'split2';
import { messageReader, isMutant, type Line } from './program.js';

interface Call {
  readonly do: string;
  readonly call: string;
  readonly servers?: string;
}

let servers: readonly string[] = [];
let turn = 0;
let known = 0;

function watch(call: string): void {
  const [host = '', port = ''] = (servers[turn++ % servers.length] ?? '').split(':');
  const socket = connect({ host, port: Number(port) });
  const entry = isMutant('forgets-entry') ? 0 : known;
  const request = { no: 1, value: 'look', entry };
  socket.write(`${JSON.stringify({ type: 7, request, entry, read: true, watch: true })}\n`);
  const receive = ({ entry: read_index = 0, value }: Line): void => {
    if (read_index < known && !isMutant('goes-back')) return;
    known = read_index;
    process.stdout.write(`${JSON.stringify({ call, news: value, entry: read_index })}\n`);
  };
  socket.on('data', messageReader(receive));
  socket.on('error', () => undefined);
  if (!isMutant('stays')) socket.on('close', () => watch(call));
}

process.stdin
  .pipe(split2('\n'))
  .on('data', (line: string) => {
    const call = JSON.parse(line) as Call;
    if (call.do === 'open') servers = (call.servers ?? '').split(',');
    else watch(call.call);
  })
  .on('end', () => process.exit());
