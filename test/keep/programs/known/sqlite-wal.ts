import { DATA, type TriedProgram } from '../program.js';
import { connectByLines, SERVERS } from './line-protocol.js';

/** Has one writer per client. With `--batch`, a request is a burst of commits. */
const sqlite: TriedProgram = {
  name: 'SQLite in WAL mode',
  directory: DATA,
  file: `${DATA}/data.db`,
  query: 'select text from notes',
  run: (port) => `python3 -B '${SERVERS}/sqlite_server.py' ${DATA}/data.db ${port}`,
  connect: connectByLines,
};

export default sqlite;
