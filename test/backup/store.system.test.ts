import { expect } from 'chai';
import { once } from 'node:events';
import { createServer, setGlobalProxyFromEnv } from 'node:http';
import type { AddressInfo } from 'node:net';
import { mkdir, readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

import { CredentialSource } from '../../src/object-store/credentials.js';
import { createStoreDirectory } from '../../src/object-store/directory-store.js';
import { parseLocation, type S3Location } from '../../src/object-store/location.js';
import { openStore } from '../../src/object-store/open-store.js';
import { bucketUrl, S3Store } from '../../src/object-store/s3-store.js';
import type { Fault, FaultProxy } from '../support/fault-proxy.js';
import { describeWithMinio, Minio, NO_RETRIES, S3_ENV } from '../support/minio.js';
import { useTempDirectory } from '../support/temp-directory.js';
import { checkOperations, failure } from './store-operations.js';

describe('object store', () => {
  const directory = useTempDirectory();

  it('parses URLs into a canonical form', () => {
    const url = 's3://acme/a/b?endpoint=http://127.0.0.1:9&region=auto';
    expect(parseLocation('s3://acme//a/b/?region=auto&endpoint=http://127.0.0.1:9/').url).to.equal(url);
    expect(parseLocation(url)).to.include({ url, bucket: 'acme', prefix: 'a/b/' });
    expect(parseLocation('file:///mnt/b/')).to.deep.equal({ kind: 'directory', url: '/mnt/b' });
    const hosts = ['s3://acme', 's3://a.b.c'].map((text) =>
      bucketUrl(parseLocation(text) as S3Location, 'r'),
    );
    expect(hosts).to.deep.equal(['https://acme.s3.r.amazonaws.com', 'https://s3.r.amazonaws.com/a.b.c']);
  });

  it("uses the domain of the region's partition", () => {
    const location = parseLocation('s3://acme') as S3Location;
    expect(['cn-north-1', 'eusc-de-east-1', 'eu-west-1'].map((region) => bucketUrl(location, region))).to.eql(
      [
        'https://acme.s3.cn-north-1.amazonaws.com.cn',
        'https://acme.s3.eusc-de-east-1.amazonaws.eu',
        'https://acme.s3.eu-west-1.amazonaws.com',
      ],
    );
  });

  it('connects directly although the environment names a proxy', async () => {
    const targets: string[] = [];
    await using server = createServer((request, response) => {
      targets.push(request.url!);
      response.setHeader('connection', 'close').end('stored');
    }).listen(0, '127.0.0.1');
    await once(server, 'listening');
    const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const restore = setGlobalProxyFromEnv({ HTTP_PROXY: origin });
    try {
      await new S3Store(parseLocation(`s3://acme?endpoint=${origin}`) as S3Location, S3_ENV).get('key');
    } finally {
      restore();
    }
    // The same server is the proxy, to which a client would send an absolute URL.
    expect(targets).to.eql(['/acme/key']);
  });

  it('rejects invalid URLs without quoting them', () => {
    const cases = {
      's3://id:hunter2@acme/x': /must not contain credentials/,
      's3://acme?endpoint=https://id:hunter2@localhost': /must not contain credentials/,
      's3://acme?secret=hunter2': /only the parameters/,
      's3://acme?endpoint=localhost': /https:\/\/HOST/,
      's3://acme/../x': /prefix/,
      's3://': /bucket name/,
      's3:/acme': /expected s3:/,
      'gs://acme': /not supported/,
    };
    for (const [url, message] of Object.entries(cases)) {
      expect(() => parseLocation(url), url)
        .to.throw(message)
        .with.property('message')
        .not.include('hunter2');
    }
  });

  it('stores objects in a directory', async () => {
    const path = join(directory(), 'new/backup');
    expect([await createStoreDirectory(path), await createStoreDirectory(path)]).to.deep.equal([true, false]);
    await checkOperations(openStore(path, {}));
  });

  it('does not list the snapshots of a ZFS dataset as objects', async () => {
    await mkdir(join(directory(), '.zfs/snapshot/daily'), { recursive: true });
    await writeFile(join(directory(), '.zfs/snapshot/daily/object'), 'x');
    expect((await openStore(directory(), {}).list('')).objects).to.deep.equal([]);
  });

  it('treats a missing directory as unreachable, and does not create it or a missing timeline', async () => {
    const missing = openStore(join(directory(), 'missing'), {});
    const body = Buffer.from('x');
    const requests = [
      missing.list(''),
      missing.get('a'),
      missing.put('a/b', body),
      openStore(directory(), {}).put('timeline/log/1', body),
    ];
    for (const { message } of await Promise.all(requests.map(failure))) {
      expect(message).to.include('is mounted');
    }
    expect(await readdir(directory())).to.deep.equal([]);
  });

  it('loads credentials from variables, a file or a command, in that order', async () => {
    const file = join(directory(), 'credentials');
    const profile = (name: string): string =>
      `[${name}]\r\naws_access_key_id = ${name}\naws_secret_access_key=s\n`;
    await writeFile(file, profile('default') + profile('other'));
    const id = async (env: Record<string, string>): Promise<string> =>
      (await new CredentialSource(env).get()).accessKeyId;
    const aws = { AWS_ACCESS_KEY_ID: 'aws', AWS_SECRET_ACCESS_KEY: 's' };
    const json = JSON.stringify({ Version: 1, AccessKeyId: 'command', SecretAccessKey: 's' });
    expect(await id({ ...aws, ...S3_ENV })).to.equal(S3_ENV.PAXOSD_S3_ACCESS_KEY_ID);
    expect(await id({ ...aws, PAXOSD_S3_CREDENTIALS_FILE: file })).to.equal('default');
    expect(await id({ ...aws, PAXOSD_S3_CREDENTIALS_COMMAND: `/bin/echo '${json}'` })).to.equal('command');
    expect(await id({ ...aws, AWS_SHARED_CREDENTIALS_FILE: file })).to.equal('aws');
    expect(await id({ AWS_SHARED_CREDENTIALS_FILE: file, AWS_PROFILE: 'other' })).to.equal('other');
    expect((await failure(id({}))).message).to.include('none are configured');
    for (const command of ['/bin/echo {SECRET', '/bin/false SECRET']) {
      expect((await failure(id({ PAXOSD_S3_CREDENTIALS_COMMAND: command }))).message).to.not.include(
        'SECRET',
      );
    }
  });

  describeWithMinio('on S3', () => {
    let minio: Minio;
    let proxy: FaultProxy;
    before(async () => (minio = await Minio.start()));
    beforeEach(async () => (proxy = await minio.proxy()));
    after(() => minio.stop());

    it('stores objects and reads every page of a listing', async () => {
      const store = new S3Store(
        parseLocation(minio.url('paged', proxy)) as S3Location,
        S3_ENV,
        NO_RETRIES,
        2,
      );
      await checkOperations(store);
      expect(proxy.requests.filter(({ url }) => url.includes('continuation-token'))).to.have.length(2);
      proxy.fault = ({ url }) => (url.includes('continuation-token') ? 'truncate' : undefined);
      expect((await failure(store.list(''))).is_transient).to.equal(true);
    });

    it('distinguishes a missing key, a missing bucket, 501, and lost responses', async () => {
      const store = openStore(minio.url('faults', proxy), S3_ENV, NO_RETRIES);
      const elsewhere = openStore(minio.url('x').replace('//bucket', '//absent'), S3_ENV);
      expect((await failure(elsewhere.get('a'))).code).to.equal('NoSuchBucket');
      proxy.fault = () => ({ status: 501, code: 'NotImplemented' });
      expect(await store.put('a', Buffer.from('data'), { if_absent: true })).to.equal('unsupported');
      proxy.fault = () => 'drop-response';
      expect((await failure(store.put('a', Buffer.from('data')))).is_transient).to.equal(true);
      proxy.fault = () => 'truncate';
      expect((await failure(store.get('a'))).is_transient).to.equal(true);
      proxy.fault = () => undefined;
      expect(String(await store.get('a'))).to.equal('data');
    });

    it('retries each request after a transient failure, and a listing from the page that failed', async () => {
      const location = parseLocation(minio.url('retried', proxy)) as S3Location;
      const store = new S3Store(location, S3_ENV, { ...NO_RETRIES, delays_ms: [0, 0, 0] }, 2);
      const faults: (Fault | undefined)[] = [
        'drop-request',
        { status: 429, code: 'SlowDown' },
        { status: 200, code: 'InternalError' },
        undefined,
      ];
      // S3 never sends an error with status 200 in response to GetObject.
      proxy.fault = ({ method, url }) => {
        const fault = faults[(proxy.requests.length - 1) % faults.length];
        return fault === faults[2] && method === 'GET' && !url.includes('?') ? 'drop-response' : fault;
      };
      await checkOperations(store);
      // Two listings have one page, and the last has three.
      expect(store.requests.list).to.equal(5 * faults.length);
    });

    it('retries a request without a response, with a longer deadline', async () => {
      const url = minio.url('lost', proxy);
      const store = openStore(url, S3_ENV, { delays_ms: [0, 0], deadlines_ms: [20, 60_000] });
      proxy.fault = () => (store.requests.put === 1 ? 'hang' : undefined);
      expect(await store.put('a', Buffer.from('data'))).to.equal('stored');
      expect(store.requests.put).to.equal(2);
      const impatient = openStore(url, S3_ENV, { delays_ms: [0, 0], deadlines_ms: [20, 40] });
      proxy.fault = () => 'hang';
      expect((await failure(impatient.get('a'))).message).to.include('no response within 40 ms');
      expect(impatient.requests.get).to.equal(2);
    });

    it('stops retrying at a permanent failure, after the last delay, and when it is aborted', async () => {
      const url = minio.url('failing', proxy);
      const store = openStore(url, S3_ENV, { ...NO_RETRIES, delays_ms: [0, 0] });
      proxy.fault = ({ method }) =>
        method === 'GET' ? { status: 503, code: 'SlowDown' } : { status: 403, code: 'AccessDenied' };
      await Promise.all([failure(store.get('a')), failure(store.delete('a'))]);
      expect(store.requests).to.include({ get: 3, delete: 1 });
      const waiting = openStore(url, S3_ENV, { ...NO_RETRIES, delays_ms: [3_600_000] });
      await failure(waiting.get('a', { signal: AbortSignal.timeout(100) }));
      expect(waiting.requests.get).to.equal(1);
    });

    it('reloads credentials that the store rejects', async () => {
      const file = join(directory(), 'credentials');
      const { PAXOSD_S3_ACCESS_KEY_ID: AccessKeyId, PAXOSD_S3_SECRET_ACCESS_KEY: SecretAccessKey } = S3_ENV;
      await writeFile(file, JSON.stringify({ AccessKeyId, SecretAccessKey: 'outdated' }));
      const store = openStore(minio.url('rotated', proxy), { PAXOSD_S3_CREDENTIALS_FILE: file });
      expect((await failure(store.list(''))).message).to.match(
        /403 SignatureDoesNotMatch\. Check the access/,
      );
      await writeFile(file, JSON.stringify({ AccessKeyId, SecretAccessKey }));
      expect((await store.list('')).objects).to.deep.equal([]);
      proxy.fault = () => ({ status: 400, code: 'ExpiredToken' });
      expect((await failure(store.list(''))).message).to.include('Renew the credentials');
    });

    it('signs with a session token, and repeats a rejected request with renewed credentials', async () => {
      const file = join(directory(), 'credentials');
      const [first, second] = [await minio.assumeRole(), await minio.assumeRole()];
      await writeFile(file, JSON.stringify(first));
      const store = openStore(minio.url('temporary', proxy), { PAXOSD_S3_CREDENTIALS_FILE: file });
      await checkOperations(store);
      await writeFile(file, JSON.stringify(second));
      // MinIO forgets a key when it expires.
      const expired = { status: 403, code: 'InvalidAccessKeyId' };
      proxy.fault = ({ headers }) =>
        headers['x-amz-security-token'] === first['SessionToken'] ? expired : undefined;
      expect(String(await store.get('b'))).to.equal('b');
      proxy.fault = () => expired;
      const before = store.requests.get;
      expect((await failure(store.get('b'))).message).to.include('Renew the credentials');
      expect(store.requests.get).to.equal(before + 1);
    });

    it('classifies the documented errors, including those with status 200', async () => {
      const store = openStore(minio.url('errors', proxy), S3_ENV, NO_RETRIES);
      const put = (): Promise<unknown> => store.put('a', Buffer.from('data'), { if_absent: true });
      const cases = [
        [200, 'InternalError', put, true],
        [200, 'SlowDown', () => store.delete('a'), true],
        [200, 'InternalError', () => store.list(''), true],
        [409, 'ConditionalRequestConflict', put, true],
        [400, 'BadDigest', put, true],
        [307, 'TemporaryRedirect', put, /Check the endpoint and the region/],
        [403, 'InvalidObjectState', () => store.get('a'), /archived/],
      ] as const;
      for (const [status, code, request, expected] of cases) {
        proxy.fault = () => ({ status, code });
        const error = await failure(request());
        expect(error, code).to.include({ code, is_transient: expected === true });
        if (expected !== true) expect(error.message).to.match(expected);
      }
    });

    it('allows a large object more time than the deadline of a small one', async () => {
      const store = openStore(minio.url('slow', proxy), S3_ENV, { delays_ms: [], deadlines_ms: [20] });
      // The earlier of two timers fires first, so the upload is released after its base deadline.
      proxy.fault = async ({ method }) => {
        if (method === 'GET') return 'hang';
        await failure(store.get('a'));
        return undefined;
      };
      expect(await store.put('a', Buffer.alloc(1 << 20))).to.equal('stored');
    });
  });
});
