import { execFileSync } from 'node:child_process';
import { DATA, type TriedProgram } from '../program.js';
import { ask } from './support.js';

const FILE = `${DATA}/data.fossil`;

const fossil: TriedProgram = {
  name: 'Fossil',
  directory: DATA,
  file: FILE,
  query: 'select tagname from tag',
  install(folder, _, is_first) {
    if (!is_first) return;
    const run = (...words: string[]): unknown =>
      execFileSync('fossil', words, {
        cwd: folder,
        env: { ...process.env, FOSSIL_HOME: folder, USER: 'ann' },
      });
    run('new', FILE);
    run('user', 'new', 'bob', 'bob@here.example', 'secret', '-R', FILE);
    run('user', 'capabilities', 'bob', 's', '-R', FILE);
  },
  run: (port) => `env FOSSIL_HOME=. USER=ann fossil server ${FILE} --localhost --port ${port}`,
  async begin(url) {
    const login = await ask(`${url}/json/login`, { json: { payload: { name: 'bob', password: 'secret' } } });
    return (JSON.parse(login) as { payload: { authToken: string } }).payload.authToken;
  },
  async write(url, text, authToken) {
    const json = { authToken, payload: { name: text, content: text } };
    const answer = await ask(`${url}/json/wiki/create`, { json, headers: { referer: `${url}/json` } });
    if (answer.includes('resultCode')) throw new Error(answer);
  },
};

export default fossil;
