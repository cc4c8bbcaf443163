import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DATA, type TriedProgram } from '../program.js';
import { substitute } from '../../../support/patterns.js';
import { httpRequest, httpJson, basic, contentOf, expectContent, fetched } from './support.js';

const PASSWORD = 'a long secret';

/** The public address, which appears only in headers. */
const ADDRESS = 'http://tracker.example';

/** Roundup refuses to run as root, which may own the directories of the machines. */
const MAY_READ_ALL = '+dac_override,+dac_read_search,+fowner';
const NOT_AS_ROOT =
  process.getuid?.() === 0
    ? `setpriv --reuid=65534 --inh-caps=${MAY_READ_ALL} --ambient-caps=${MAY_READ_ALL}`
    : 'env';

const HEADERS = { ...basic('admin', PASSWORD), origin: ADDRESS, 'x-requested-with': 'rest' };

const roundup: TriedProgram = {
  name: 'Roundup',
  directory: DATA,
  file: `${DATA}/db/db`,
  query: 'select _title from _issue',
  install(machine_dir, _, is_first) {
    if (!is_first) return;
    const admin = (...args: string[]): unknown =>
      execFileSync(fetched('roundup/bin/roundup-admin'), ['-i', DATA, ...args], { cwd: machine_dir });
    const mail = 'mail_domain=here.example,mail_host=localhost,mail_debug=mail.log';
    admin('install', 'classic', 'sqlite', `tracker_web=${ADDRESS}/tracker/,${mail}`);
    // Each machine has a port of its own here.
    const path = join(machine_dir, DATA, 'config.ini');
    const text = readFileSync(path, 'utf8');
    writeFileSync(path, substitute(text, [/(?<=^csrf_enforce_header_host = ).*/m, 'no']));
    admin('initialise', PASSWORD);
  },
  run: (port) =>
    `${NOT_AS_ROOT} ${fetched('roundup/bin/roundup-server')} -n 127.0.0.1 -p ${port} tracker=${DATA}`,
  async write(url, text) {
    // Roundup stores the body of a message in a file.
    const [data, headers] = [`${url}/tracker/rest/data`, HEADERS];
    const json = { content: contentOf(text), author: '1' };
    const { id } = (await httpJson<{ data: { id: string } }>(`${data}/msg`, { json, headers })).data;
    await httpRequest(`${data}/issue`, { json: { title: text, messages: [id] }, headers });
    return id;
  },
  async verify(url, text, _, id) {
    const path = `${url}/tracker/rest/data/msg/${String(id)}/content`;
    expectContent(text, (await httpJson<{ data: { data: string } }>(path, { headers: HEADERS })).data.data);
  },
};

export default roundup;
