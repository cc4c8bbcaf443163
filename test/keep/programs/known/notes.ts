import { copyFileSync } from 'node:fs';
import { join } from 'node:path';
import { PROJECT } from '../../../support/process.js';
import { DATA, type TriedProgram } from '../program.js';

const REQUEST_TIMEOUT_MS = 20_000;

/** The application in examples/notes. It is the default, and a template for other modules. */
const notes: TriedProgram = {
  name: 'notes.py',
  directory: DATA,
  file: `${DATA}/data.db`,
  query: 'select text from notes',
  install(machine_dir, _, is_first) {
    if (is_first) copyFileSync(join(PROJECT, 'examples/notes/notes.py'), join(machine_dir, DATA, 'notes.py'));
  },
  run: (port) => `python3 ${DATA}/notes.py ${port}`,
  async write(url, text) {
    const { status } = await fetch(url, {
      method: 'POST',
      body: new URLSearchParams({ text }),
      redirect: 'manual',
      signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS),
    });
    if (status !== 303) throw new Error(`the application responded with status ${status}`);
  },
};

export default notes;
