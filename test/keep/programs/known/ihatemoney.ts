import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DATA, type TriedProgram } from '../program.js';
import { httpRequest, basic, fetched, make } from './support.js';

const HEADERS = basic('tried', 'a-long-secret');

const FILE = `${DATA}/data.db`;

const ihatemoney: TriedProgram = {
  name: 'I Hate Money',
  directory: DATA,
  file: FILE,
  query: 'select what from bill',
  install(machine_dir) {
    const settings = `SQLALCHEMY_DATABASE_URI = "sqlite:///${join(machine_dir, FILE)}"
MAIL_SUPPRESS_SEND = True
SECRET_KEY = "secret"
ALLOW_PUBLIC_PROJECT_CREATION = True
`;
    writeFileSync(join(machine_dir, 'settings.py'), settings);
  },
  run: (port) =>
    `sh -c 'IHATEMONEY_SETTINGS_FILE_PATH=$PWD/settings.py exec ${fetched('ihatemoney/bin/flask')} --app ihatemoney.wsgi run --port ${port}'`,
  async begin(url) {
    const [id, password] = ['tried', 'a-long-secret'];
    const project = { id, name: id, password, contact_email: 'ann@here.example', default_currency: 'XXX' };
    await make(`${url}/api/projects`, { form: project });
    const members = `${url}/api/projects/${id}/members`;
    await make(members, { form: { name: 'ann' }, headers: HEADERS });
    const [member] = JSON.parse(await httpRequest(members, { headers: HEADERS })) as { id: number }[];
    return String(member?.id);
  },
  async write(url, text, member) {
    const bill = {
      date: '2026-01-01',
      what: text,
      payer: String(member),
      payed_for: String(member),
      amount: '1',
    };
    await httpRequest(`${url}/api/projects/tried/bills`, { form: bill, headers: HEADERS });
  },
};

export default ihatemoney;
