import { expect } from 'chai';
import { spawnSync } from 'node:child_process';
import { createPublicKey, X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect, createServer } from 'node:tls';
import { authorityCertificate, nodeCertificate } from '../../src/keys/certificate.js';
import { credentialsFile } from '../../src/keys/credentials-file.js';
import { newKey, newKeyring, usePipes } from './support.js';
import { itUnless, lacks } from '../support/skipping.js';

const NOW_MS = Date.UTC(2027, 0, 31);
const HAS_OPENSSL = spawnSync('openssl', ['version']).status === 0;

describe('keys, certificates', () => {
  const pipe = usePipes();
  const key = newKey();
  const authority = new X509Certificate(authorityCertificate(key));

  it('derives a non-expiring authority certificate deterministically from the key', () => {
    expect(authority.ca).to.equal(true);
    expect(authority.subject).to.equal(`CN=paxosd cluster ${key.name}`);
    expect(authority.validTo).to.include('9999');
    expect(authority.verify(authority.publicKey)).to.equal(true);
    const again = new X509Certificate(authorityCertificate(key));
    expect(again.publicKey.equals(authority.publicKey)).to.equal(true);
    expect(again.serialNumber).to.equal(authority.serialNumber);
  });

  it('issues a node certificate for its names, valid from 30 days earlier', () => {
    const names = ['10.0.0.1', 'db-1.example', '2001:db8::7', '::ffff:1.2.3.4', '::'];
    const made = nodeCertificate(key, names, NOW_MS);
    const certificate = new X509Certificate(made.cert);
    expect(certificate.checkIssued(authority)).to.equal(true);
    expect(certificate.verify(authority.publicKey)).to.equal(true);
    expect(certificate.verify(createPublicKey(newKey().authority))).to.equal(false);
    for (const host of ['paxosd', 'localhost', 'db-1.example']) {
      expect(certificate.checkHost(host), host).to.equal(host);
    }
    for (const address of ['127.0.0.1', '10.0.0.1', '2001:db8::7', '::ffff:1.2.3.4', '::']) {
      expect(certificate.checkIP(address), address).to.equal(address);
    }
    expect(certificate.checkIP('10.0.0.2')).to.equal(undefined);
    expect(new Date(certificate.validFrom).toISOString()).to.equal('2027-01-01T00:00:00.000Z');
    expect(new Date(certificate.validTo).toISOString()).to.equal('2028-01-31T00:00:00.000Z');
    const later = new X509Certificate(nodeCertificate(key, [], Date.UTC(2049, 6)).cert);
    expect(new Date(later.validTo).getUTCFullYear()).to.equal(2050);
  });

  itUnless(lacks('openssl', HAS_OPENSSL))('passes strict verification by openssl', async () => {
    const directory = await mkdtemp(join(tmpdir(), 'paxosd-certificate-'));
    try {
      const ring = newKeyring(2);
      const [client, node] = [join(directory, 'client'), join(directory, 'node')];
      await writeFile(client, credentialsFile(ring, { name: 'billing', role: 'read', ends_s: 0 }));
      await writeFile(node, nodeCertificate(ring.keys.at(-1)!, ['10.0.0.1'], Date.now()).cert);
      const words = ['verify', '-x509_strict', '-purpose', 'sslserver', '-verify_ip', '10.0.0.1', '-CAfile'];
      const { status, stderr } = spawnSync('openssl', [...words, client, node], { encoding: 'utf8' });
      expect(status, stderr).to.equal(0);
    } finally {
      await rm(directory, { recursive: true });
    }
  });

  it("lets a client verify a node with only its credentials file, and reject another cluster's node", async () => {
    const ring = newKeyring(2);
    const ca = credentialsFile(ring, { name: 'billing', role: 'read', ends_s: 0 });
    for (const [signer, is_right] of [
      [ring.keys[0], true],
      [ring.keys[1]!, true],
      [newKey(), false],
    ] as const) {
      const [caller, called] = await pipe();
      const server = createServer({ ...nodeCertificate(signer, [], Date.now()), minVersion: 'TLSv1.3' });
      server.on('tlsClientError', () => undefined);
      server.emit('connection', called);
      const client = connect({ socket: caller, ca, servername: 'paxosd' });
      const trusts = await once(client, 'secureConnect').then(
        () => true,
        () => false,
      );
      expect(trusts).to.equal(is_right);
      client.destroy();
    }
  });
});
