import { appendFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DATA, type TriedProgram } from '../program.js';
import { httpRequest, httpJson, contentOf, expectContent, fetched, make } from './support.js';

/** Rate limits that the load would exceed. */
const LIMITS = ['rc_message', 'rc_registration', 'rc_joins_per_room', 'rc_room_creation', 'rc_media_create'];
const LIMIT = '{per_second: 100000, burst_count: 100000}';

const ANN = { username: 'ann', password: 'a long secret' };

const FILE = `${DATA}/homeserver.db`;

const synapse: TriedProgram = {
  name: 'Synapse',
  directory: DATA,
  file: FILE,
  query: 'select json from event_json',
  install(machine_dir, port) {
    const settings = `server_name: tried.example
pid_file: ${join(machine_dir, 'synapse.pid')}
listeners: [{port: ${port}, type: http, bind_addresses: ['127.0.0.1'], resources: [{names: [client, media]}]}]
database: {name: sqlite3, args: {database: ${join(machine_dir, FILE)}}}
media_store_path: ${join(machine_dir, DATA, 'media')}
signing_key_path: ${join(machine_dir, DATA, 'signing.key')}
macaroon_secret_key: secret
form_secret: secret
report_stats: false
trusted_key_servers: []
enable_registration: true
enable_registration_without_verification: true
`;
    writeFileSync(join(machine_dir, 'homeserver.yaml'), settings);
    for (const limit of LIMITS) appendFileSync(join(machine_dir, 'homeserver.yaml'), `${limit}: ${LIMIT}\n`);
  },
  run: () => `${fetched('synapse/bin/python')} -m synapse.app.homeserver -c homeserver.yaml`,
  async begin(url) {
    const client = `${url}/_matrix/client/v3`;
    await make(`${client}/register`, { json: { ...ANN, auth: { type: 'm.login.dummy' } } });
    const login = { type: 'm.login.password', identifier: { type: 'm.id.user', user: ANN.username } };
    const session = await httpRequest(`${client}/login`, { json: { ...login, password: ANN.password } });
    const headers = {
      authorization: `Bearer ${(JSON.parse(session) as { access_token: string }).access_token}`,
    };
    const { room_id } = JSON.parse(await httpRequest(`${client}/createRoom`, { json: {}, headers })) as {
      room_id: string;
    };
    return { headers, path: `/_matrix/client/v3/rooms/${encodeURIComponent(room_id)}/send/m.room.message` };
  },
  async write(url, text, context) {
    const { headers, path } = context as { headers: Record<string, string>; path: string };
    const upload = { body: contentOf(text), headers };
    const { content_uri } = await httpJson<{ content_uri: string }>(`${url}/_matrix/media/v3/upload`, upload);
    const json = { msgtype: 'm.file', body: text, url: content_uri };
    await httpRequest(`${url}${path}/${text}`, { method: 'PUT', json, headers });
    return content_uri.replace('mxc://', '');
  },
  async verify(url, text, context, media) {
    const { headers } = context as { headers: Record<string, string> };
    expectContent(
      text,
      await httpRequest(`${url}/_matrix/client/v1/media/download/${String(media)}`, { headers }),
    );
  },
};

export default synapse;
