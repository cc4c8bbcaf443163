import { expect } from 'chai';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { authorityCertificate, nodeCertificate } from '../../src/keys/certificate.js';
import {
  readCertificates,
  watchCertificate,
  type CertificateWatch,
} from '../../src/keys/custom-certificate.js';
import { Inbox } from '../net/support.js';
import { useTempDirectory } from '../support/temp-directory.js';
import { newKey } from './support.js';

const DAY_MS = 24 * 3_600_000;
const NOW_MS = Date.UTC(2027, 0);

/** An authority other than the cluster's. It is irrelevant here that it issues certificates in the same way. */
const company = newKey();

describe('keys, custom certificates', () => {
  const directory = useTempDirectory();
  let files: { readonly cert: string; readonly key: string };
  let events: Inbox<string>;
  let now_ms: number;
  let poll: () => void;

  beforeEach(() => {
    files = { cert: join(directory(), 'db.pem'), key: join(directory(), 'db.key') };
    events = new Inbox('events');
    now_ms = NOW_MS;
  });

  const write = async (name: string, from_ms = NOW_MS): Promise<void> => {
    const { cert, key } = nodeCertificate(company, [name], from_ms);
    await writeFile(files.cert, cert);
    await writeFile(files.key, key, { mode: 0o600 });
  };
  const watch = (): Promise<CertificateWatch> =>
    watchCertificate(files, {
      now_ms: () => now_ms,
      onTaken: () => events.push('loaded'),
      onEnding: (text) => events.push(text),
      onRefused: ({ message }) => events.push(message),
      every: (act) => {
        poll = act;
        return () => (poll = () => undefined);
      },
    });

  it("matches the certificate's names, and reloads it only when certificate and key match", async () => {
    await write('db.example');
    const watched = await watch();
    const { certificate } = watched;
    const hosts = ['db.example', '127.0.0.1', 'other.example', '10.0.0.1'];
    expect(hosts.map((host) => certificate.isFor(host))).to.eql([true, true, false, false]);
    const { key } = nodeCertificate(company, [], NOW_MS);
    await writeFile(files.key, key);
    poll();
    expect(await events.next()).to.equal(
      `the private key in ${files.key} does not match the certificate in ${files.cert}`,
    );
    expect(watched.certificate).to.equal(certificate);
    await write('other.example');
    poll();
    expect(await events.next()).to.equal('loaded');
    expect(watched.certificate.isFor('other.example')).to.equal(true);
    watched.end();
  });

  it('warns two weeks before expiry, and still loads an expired certificate', async () => {
    await write('db.example');
    const { certificate, end } = await watch();
    poll();
    now_ms = certificate.ends_ms - 13 * DAY_MS;
    poll();
    poll();
    expect(await events.next()).to.match(/db\.pem expires on 2028-01-01; replace the file/);
    end();
    now_ms = certificate.ends_ms + DAY_MS;
    (await watch()).end();
    expect(await events.next()).to.include('expired on 2028-01-01');
    expect(events.all).to.have.length(2);
  });

  it('rejects unreadable or invalid files at startup and names the file', async () => {
    const refusal = (): Promise<string> =>
      watch().then(
        () => 'loaded',
        (error: unknown) => String(error),
      );
    expect(await refusal()).to.match(/cannot read .*db\.pem/);
    await write('db.example');
    const own = await readFile(files.cert, 'utf8');
    await writeFile(files.cert, authorityCertificate(company) + own);
    expect(await refusal()).to.match(/the certificates in .*db\.pem are in the wrong order/);
    await writeFile(files.cert, own + authorityCertificate(company));
    expect(await refusal()).to.equal('loaded');
    await writeFile(files.key, 'nonsense');
    expect(await refusal()).to.match(/cannot parse a private key in .*db\.key/);
    await writeFile(files.cert, 'nonsense');
    expect(await refusal()).to.match(/cannot parse a certificate in .*db\.pem/);
  });

  it('reads only the certificates from an authority file', async () => {
    const [text, other] = [authorityCertificate(company), authorityCertificate(newKey())];
    const { key } = nodeCertificate(company, [], NOW_MS);
    await writeFile(files.cert, `# ours\n${text}\n${key}${other}`);
    expect(await readCertificates(files.cert)).to.equal(`${text}${other}`);
    await writeFile(files.cert, 'none');
    expect(await readCertificates(files.cert).catch(String)).to.match(
      /cannot parse a certificate in .*db\.pem/,
    );
  });
});
