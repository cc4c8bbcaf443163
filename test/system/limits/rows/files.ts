import { createReadStream, writeFileSync } from 'node:fs';
import { text as readText } from 'node:stream/consumers';
import { expect } from 'chai';
import { readHeaders } from '../../../../src/app/calls/headers.js';
import { readBackupKey } from '../../../../src/backup/continuous/envelope.js';
import { readRunEnvironment } from '../../../../src/cli/arguments/run-environment.js';
import { readSettings } from '../../../../src/cli/config/config-file.js';
import { readImport } from '../../../../src/cli/setup/import-input.js';
import { authorityCertificate, nodeCertificate } from '../../../../src/keys/certificate.js';
import { newKeyLine } from '../../../../src/keys/cluster-key.js';
import { credentialsFile } from '../../../../src/keys/credentials-file.js';
import { readCredentials } from '../../../../src/keys/credentials.js';
import { readCertificates, watchCertificate } from '../../../../src/keys/custom-certificate.js';
import { readKeyring } from '../../../../src/keys/key-file.js';
import { parseKeyring, type Keyring } from '../../../../src/keys/keyring.js';
import { CredentialSource } from '../../../../src/object-store/credentials.js';
import { readEnvironmentFiles } from '../../../../src/process/environment-file.js';
import { firstGroup } from '../../../support/patterns.js';
import { KIB, MIB, type FileRow } from '../row.js';

/** Returns `start`, followed by as many numbered items as fit, and then by `padding` up to `bytes`. */
function fill(bytes: number, start: string, item: (i: number) => string, padding = '\n'): string {
  let text = start;
  for (let i = 0; text.length + item(i).length <= bytes; i++) text += item(i);
  return text.padEnd(bytes, padding);
}

function newKeyring(): Keyring {
  return parseKeyring(newKeyLine(), 'a new key');
}

/** The file has the key's certificate too, which is copied to a file of its own. */
async function readTlsKey(key: string): Promise<void> {
  const cert = `${key}.cert`;
  const head = await readText(createReadStream(key, { end: 8 * KIB }));
  writeFileSync(cert, firstGroup(/(-----BEGIN CERTIFICATE-----[^]*-----END CERTIFICATE-----)/, head));
  const ignore = (): void => undefined;
  const options = {
    every: () => ignore,
    onRefused: ignore,
    onTaken: ignore,
    onEnding: ignore,
    now_ms: Date.now,
  };
  const watch = await watchCertificate({ cert, key }, options);
  watch.end();
  expect(watch.certificate.ends_ms).to.be.above(Date.now());
}

export const FILE_ROWS: readonly FileRow[] = [
  {
    name: 'files: configuration',
    limit: 256 * KIB,
    is_offline: true,
    contents: (bytes) => fill(bytes, 'keep-ignore:\n', (i) => `- cache-${i}\n`),
    async read(path) {
      expect((await readSettings(path))[0]?.values[0]?.text).to.equal('cache-0');
    },
  },
  {
    name: 'files: cluster key',
    limit: 64 * KIB,
    contents: (bytes) => fill(bytes, `${newKeyLine()}\n`, (i) => `revoked c${i}\n`),
    async read(path) {
      expect((await readKeyring(path)).revoked.has('c0')).to.equal(true);
    },
  },
  {
    name: 'files: client credentials',
    limit: 64 * KIB,
    is_offline: true,
    contents: (bytes) =>
      fill(bytes, credentialsFile(newKeyring(), { name: 'c', role: 'read', ends_s: 0 }), () => '#\n'),
    async read(path) {
      expect((await readCredentials(path))?.token).to.be.a('string');
    },
  },
  {
    name: 'files: CA certificates',
    limit: MIB,
    is_offline: true,
    contents(bytes) {
      const certificate = authorityCertificate(newKeyring().keys[0]);
      return fill(bytes, '', () => certificate);
    },
    async read(path) {
      expect(await readCertificates(path)).to.contain('BEGIN CERTIFICATE');
    },
  },
  {
    name: 'files: TLS private key',
    limit: 64 * KIB,
    contents(bytes) {
      const { cert, key } = nodeCertificate(newKeyring().keys[0], [], Date.now());
      return fill(bytes, `${key}\n${cert}\n`, () => '#\n');
    },
    read: readTlsKey,
  },
  {
    name: 'files: backup key',
    limit: 64 * KIB,
    contents: (bytes) => fill(bytes, `${'k'.repeat(64)}\n`, () => '#\n'),
    async read(path) {
      expect((await readBackupKey(path))?.secret).to.have.length(64);
    },
  },
  {
    name: 'files: S3 credentials',
    limit: MIB,
    contents: (bytes) =>
      fill(
        bytes,
        '[default]\naws_access_key_id = id\naws_secret_access_key = secret\n',
        (i) => `[p${i}]\naws_access_key_id = other\naws_secret_access_key = other\n`,
      ),
    async read(path) {
      const credentials = await new CredentialSource({ PAXOSD_S3_CREDENTIALS_FILE: path }).get();
      expect(Object.values(credentials)).to.include.members(['id', 'secret']);
    },
  },
  {
    name: 'files: headers',
    limit: 64 * KIB,
    contents: (bytes) => fill(bytes, '', () => 'a:b\n'),
    async read(path) {
      expect((await readHeaders(path))['a']?.[0]).to.equal('b');
    },
  },
  {
    name: 'files: --environment-file',
    limit: 256 * KIB,
    contents: (bytes) => fill(bytes, '', (i) => `VARIABLE_${i}="value"\n`),
    read(path) {
      expect(readEnvironmentFiles([path])['VARIABLE_0']).to.equal('value');
    },
  },
  {
    name: 'files: --run-environment',
    limit: 2 * MIB,
    is_offline: true,
    contents: (bytes) => `${fill(bytes - 1, 'FIRST=value', (i) => `\0VARIABLE_${i}=value`, 'x')}\0`,
    read(path) {
      expect(readRunEnvironment(path)['FIRST']).to.equal('value');
    },
  },
  {
    name: 'files: setup --import',
    limit: 16 * MIB,
    is_offline: true,
    contents: (bytes) => `${'{"text":"'.padEnd(bytes - 2, 'x')}"}`,
    async read(path) {
      expect(JSON.parse(await readImport(path))).to.have.keys('text');
    },
  },
];
