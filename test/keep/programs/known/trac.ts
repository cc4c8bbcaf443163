import { execFileSync } from 'node:child_process';
import { DATA, type TriedProgram } from '../program.js';
import { httpRequest, expectContent, fetched, UPLOAD_NAME, uploadOf } from './support.js';

const TOKEN = '0123456789abcdef01234567';

const trac: TriedProgram = {
  name: 'Trac',
  directory: DATA,
  file: `${DATA}/db/trac.db`,
  query: 'select summary from ticket',
  install(machine_dir, _, is_first) {
    if (!is_first) return;
    const admin = (...args: string[]): unknown =>
      execFileSync(fetched('trac/bin/trac-admin'), [DATA, ...args], { cwd: machine_dir });
    admin('initenv', 'tried', 'sqlite:db/trac.db');
    admin('permission', 'add', 'anonymous', 'TICKET_CREATE', 'TICKET_APPEND');
  },
  run: (port) => `${fetched('trac/bin/tracd')} -s --hostname=127.0.0.1 --port=${port} ${DATA}`,
  async write(url, text) {
    const form = {
      ...{ __FORM_TOKEN: TOKEN, submit: 'Create ticket' },
      ...{ field_summary: text, field_reporter: 'ann', field_type: 'defect', field_status: 'new' },
    };
    const headers = { cookie: `trac_form_token=${TOKEN}` };
    const [ticket] = /ticket\/\d+/.exec(await httpRequest(`${url}/newticket`, { form, headers })) ?? [];
    if (ticket === undefined) throw new Error('no ticket was created');
    const body = uploadOf(text, 'attachment', { __FORM_TOKEN: TOKEN, action: 'new', author: 'ann' });
    await httpRequest(`${url}/attachment/${ticket}/`, { body, headers });
    return ticket;
  },
  verify: async (url, text, _, ticket) =>
    expectContent(text, await httpRequest(`${url}/raw-attachment/${String(ticket)}/${UPLOAD_NAME}`)),
};

export default trac;
