import { execFileSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DATA, type TriedProgram } from '../program.js';
import { execute } from '../sqlite.js';
import { expectText, fetched, httpJson, httpRequest } from './support.js';

export const DATABASE = `${DATA}/certs.db`;

async function call(url: string, method: string, json: object): Promise<Record<string, string>> {
  return (await httpJson<{ result: Record<string, string> }>(`${url}/api/v1/cfssl/${method}`, { json }))
    .result;
}

/** Reads a certificate from the database. */
export function lookUp(url: string, serial: string, authority_key_id: string): Promise<string> {
  return httpRequest(`${url}/api/v1/cfssl/certinfo`, { json: { serial, authority_key_id } });
}

/** A certificate authority in Go, which records each certificate in SQLite. */
const cfssl: TriedProgram = {
  name: 'CFSSL',
  directory: DATA,
  file: DATABASE,
  query: 'select common_name from certificates',
  install(machine_dir, _, is_first) {
    writeFileSync(join(machine_dir, 'db.json'), JSON.stringify({ driver: 'sqlite3', data_source: DATABASE }));
    if (!is_first) return;
    const options = { input: '{"CN": "test"}', encoding: 'utf8', stdio: 'pipe' } as const;
    const output = execFileSync(fetched('cfssl'), ['gencert', '-initca', '-'], options);
    const { cert, key } = JSON.parse(output) as { cert: string; key: string };
    writeFileSync(join(machine_dir, DATA, 'ca.pem'), cert);
    writeFileSync(join(machine_dir, DATA, 'ca-key.pem'), key);
    execute(join(machine_dir, DATABASE), readFileSync(fetched('cfssl-schema.sql'), 'utf8'));
  },
  run: (port) =>
    `${fetched('cfssl')} serve -address 127.0.0.1 -port ${port} -loglevel 2 -db-config db.json ` +
    `-ca ${DATA}/ca.pem -ca-key ${DATA}/ca-key.pem`,
  /** Resolves to the ID of the authority's key, in the form that the database has. */
  async begin(url) {
    const { certificate } = await call(url, 'info', {});
    const { subject_key_id = '' } = await call(url, 'certinfo', { certificate });
    return subject_key_id.replaceAll(':', '').toLowerCase();
  },
  async write(url, text) {
    const { certificate } = await call(url, 'newcert', { request: { CN: text, hosts: ['here.example'] } });
    return certificate;
  },
  async verify(url, text, key_id, certificate) {
    const serial = BigInt(`0x${new X509Certificate(String(certificate)).serialNumber}`);
    expectText(text, await lookUp(url, String(serial), String(key_id)));
  },
};

export default cfssl;
