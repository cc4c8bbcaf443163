import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DATA, type TriedProgram } from '../program.js';
import { httpRequest, fetched } from './support.js';

const isso: TriedProgram = {
  name: 'Isso',
  directory: DATA,
  file: `${DATA}/data.db`,
  query: 'select text from comments',
  install(machine_dir, port) {
    const settings = `[general]
dbpath = ${DATA}/data.db
host = http://127.0.0.1:${port}
[server]
listen = http://127.0.0.1:${port}
[guard]
enabled = false
`;
    writeFileSync(join(machine_dir, 'isso.cfg'), settings);
  },
  run: () => `${fetched('isso/bin/isso')} -c isso.cfg run`,
  async write(url, text) {
    await httpRequest(`${url}/new?uri=%2Fa`, { json: { text, title: 'A' } });
  },
};

export default isso;
