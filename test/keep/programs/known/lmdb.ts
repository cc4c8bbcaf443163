import { DATA, type TriedProgram } from '../program.js';
import { connectByLines, SERVERS } from './line-protocol.js';
import { fetched } from './support.js';

const lmdb: TriedProgram = {
  name: 'LMDB',
  directory: DATA,
  run: (port) => `'${fetched('lmdb/bin/python')}' -B '${SERVERS}/lmdb_server.py' ${DATA} ${port}`,
  connect: connectByLines,
};

export default lmdb;
