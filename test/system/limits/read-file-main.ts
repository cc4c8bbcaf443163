/** Reads the file of a row in a process of its own, which can be measured: `node read-file-main.js ROW PATH`. */
import { FILE_ROWS } from './rows/files.js';

const [name, path = ''] = process.argv.slice(2);
const row = FILE_ROWS.find((candidate) => candidate.name === name);
if (row === undefined) throw new Error(`no row is named ${name}`);
// The final reading then excludes the loading of the modules.
process.emit('SIGWINCH');
await row.read(path);
