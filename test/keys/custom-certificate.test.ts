import { expect } from 'chai';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { authorityCertificate, nodeCertificate } from '../../src/keys/certificate.js';
import {
  readCertificates,
  watchCertificate,
  type CertificateWatch,
} from '../../src/keys/custom-certificate.js';
import { Inbox } from '../net/support.js';
import { newKey } from './support.js';

const DAY_MS = 24 * 3_600_000;
const NOW_MS = Date.UTC(2027, 0);

/** Another authority than a cluster's; that it makes its certificates as one doesn't matter here. */
const company = newKey();

describe('keys, certificates of another authority', () => {
  let folder = '';
  let files: { readonly cert: string; readonly key: string };
  let told: Inbox<string>;
  let now_ms: number;
  let look: () => void;

  beforeEach(async () => {
    folder = await mkdtemp(join(tmpdir(), 'paxosd-given-'));
    files = { cert: join(folder, 'db.pem'), key: join(folder, 'db.key') };
    told = new Inbox('news');
    now_ms = NOW_MS;
  });
  afterEach(() => rm(folder, { recursive: true }));

  const write = async (name: string, from_ms = NOW_MS): Promise<void> => {
    const { cert, key } = nodeCertificate(company, [name], from_ms);
    await writeFile(files.cert, cert);
    await writeFile(files.key, key, { mode: 0o600 });
  };
  const watch = (): Promise<CertificateWatch> =>
    watchCertificate(files, {
      now_ms: () => now_ms,
      onTaken: () => told.push('taken'),
      onEnding: (text) => told.push(text),
      onRefused: ({ message }) => told.push(message),
      every: (act) => {
        look = act;
        return () => (look = () => undefined);
      },
    });

  it('speak for their names, and are taken anew when their files have changed, both of them', async () => {
    await write('db.example');
    const watched = await watch();
    const { certificate } = watched;
    const places = ['db.example', '127.0.0.1', 'other.example', '10.0.0.1'];
    expect(places.map((place) => certificate.isFor(place))).to.eql([true, true, false, false]);
    const { key } = nodeCertificate(company, [], NOW_MS);
    await writeFile(files.key, key);
    look();
    expect(await told.next()).to.equal(
      `the private key in ${files.key} does not match the certificate in ${files.cert}`,
    );
    expect(watched.certificate).to.equal(certificate);
    await write('other.example');
    look();
    expect(await told.next()).to.equal('taken');
    expect(watched.certificate.isFor('other.example')).to.equal(true);
    watched.end();
  });

  it('are shown to their end and beyond, of which one is told two weeks before', async () => {
    await write('db.example');
    const { certificate, end } = await watch();
    look();
    now_ms = certificate.ends_ms - 13 * DAY_MS;
    look();
    look();
    expect(await told.next()).to.match(/db\.pem expires on 2028-01-01; replace the file/);
    end();
    now_ms = certificate.ends_ms + DAY_MS;
    (await watch()).end();
    expect(await told.next()).to.include('expired on 2028-01-01');
    expect(told.all).to.have.length(2);
  });

  it('are refused at first if they are no good, and it is said which file is', async () => {
    const refusal = (): Promise<string> =>
      watch().then(
        () => 'taken',
        (error: unknown) => String(error),
      );
    expect(await refusal()).to.match(/cannot read .*db\.pem/);
    await write('db.example');
    const own = await readFile(files.cert, 'utf8');
    await writeFile(files.cert, authorityCertificate(company) + own);
    expect(await refusal()).to.match(/the certificates in .*db\.pem are in the wrong order/);
    await writeFile(files.cert, own + authorityCertificate(company));
    expect(await refusal()).to.equal('taken');
    await writeFile(files.key, 'nonsense');
    expect(await refusal()).to.match(/cannot parse a private key in .*db\.key/);
    await writeFile(files.cert, 'nonsense');
    expect(await refusal()).to.match(/cannot parse a certificate in .*db\.pem/);
  });

  it('of authorities are read without what else stands in their files', async () => {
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
