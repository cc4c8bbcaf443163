import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { DATA, type TriedProgram } from '../program.js';
import { connectByLines } from './line-protocol.js';
import { fetched } from './support.js';

const SERVER = fetched('bbolt-server');

const bbolt: TriedProgram = {
  name: 'bbolt',
  directory: DATA,
  run: (port) => `'${SERVER}' ${DATA}/data.bolt ${port}`,
  connect: connectByLines,
  check: (directory) => void execFileSync(SERVER, [join(directory, 'data.bolt'), 'check'], { stdio: 'pipe' }),
};

export default bbolt;
