import { execFileSync } from 'node:child_process';
import { DATA, type TriedProgram } from '../program.js';
import { httpRequest } from './support.js';

const FILE = `${DATA}/data.fossil`;

const fossil: TriedProgram = {
  name: 'Fossil',
  directory: DATA,
  file: FILE,
  query: 'select tagname from tag',
  install(machine_dir, _, is_first) {
    if (!is_first) return;
    const run = (...args: string[]): unknown =>
      execFileSync('fossil', args, {
        cwd: machine_dir,
        env: { ...process.env, FOSSIL_HOME: machine_dir, USER: 'ann' },
      });
    run('new', FILE);
    run('user', 'new', 'bob', 'bob@here.example', 'secret', '-R', FILE);
    run('user', 'capabilities', 'bob', 's', '-R', FILE);
  },
  run: (port) => `env FOSSIL_HOME=. USER=ann fossil server ${FILE} --localhost --port ${port}`,
  async begin(url) {
    const login = await httpRequest(`${url}/json/login`, {
      json: { payload: { name: 'bob', password: 'secret' } },
    });
    return (JSON.parse(login) as { payload: { authToken: string } }).payload.authToken;
  },
  async write(url, text, authToken) {
    const json = { authToken, payload: { name: text, content: text } };
    const response = await httpRequest(`${url}/json/wiki/create`, {
      json,
      headers: { referer: `${url}/json` },
    });
    if (response.includes('resultCode')) throw new Error(response);
  },
};

export default fossil;
