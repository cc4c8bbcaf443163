import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DATA, type TriedProgram } from '../program.js';
import { httpRequest } from './support.js';

const SCHEMA = '/usr/share/pdns-backend-sqlite3/schema/schema.sqlite3.sql';
const MAKE = 'import sqlite3, sys; sqlite3.connect(sys.argv[1]).executescript(open(sys.argv[2]).read())';

const FILE = `${DATA}/data.db`;

const powerdns: TriedProgram = {
  name: 'PowerDNS',
  directory: DATA,
  file: FILE,
  query: 'select name from domains',
  install(machine_dir, port, is_first) {
    const settings = `launch=gsqlite3
gsqlite3-database=${join(machine_dir, FILE)}
gsqlite3-pragma-synchronous=2
security-poll-suffix=
api=yes
api-key=secret
webserver=yes
webserver-address=127.0.0.1
webserver-port=${port}
local-address=127.0.0.2
local-port=${port}
socket-dir=${machine_dir}
setuid=0
setgid=0
`;
    writeFileSync(join(machine_dir, 'pdns.conf'), settings);
    if (is_first) execFileSync('python3', ['-c', MAKE, join(machine_dir, FILE), SCHEMA]);
  },
  run: () => '/usr/sbin/pdns_server --config-dir=.',
  async write(url, text) {
    const json = { name: `${text}.example.`, kind: 'Native', nameservers: [] };
    await httpRequest(`${url}/api/v1/servers/localhost/zones`, { json, headers: { 'x-api-key': 'secret' } });
  },
};

export default powerdns;
