import { AwsClient } from 'aws4fetch';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { homedir, tmpdir } from 'node:os';
import { join } from 'node:path';

import { openStore } from '../../src/object-store/open-store.js';
import type { RetryPolicy } from '../../src/object-store/s3-store.js';
import { freePorts, LOOPBACK } from './cluster-ports.js';
import { FaultProxy } from './fault-proxy.js';
import { eventually, findOnPath, Program } from './process.js';
import { describeUnless, lacks } from './skipping.js';

/** The location where .ci/run installs MinIO. */
const INSTALLED = join(process.env['XDG_CACHE_HOME'] ?? join(homedir(), '.cache'), 'paxosd-minio/bin/minio');
export const MINIO = findOnPath('minio') ?? (existsSync(INSTALLED) ? INSTALLED : undefined);

/** `describe` if MinIO is installed; otherwise the suite is skipped, and its title names the reason. */
export function describeWithMinio(title: string, body: (this: Mocha.Suite) => void): void {
  describeUnless(lacks('minio', MINIO !== undefined))(title, body);
}

/** Made-up credentials, as the environment of a node or of `openStore`. */
export const S3_ENV = {
  PAXOSD_S3_ACCESS_KEY_ID: 'test-access-key',
  PAXOSD_S3_SECRET_ACCESS_KEY: 'made-up-secret-for-tests',
} as const;

export const NO_RETRIES: RetryPolicy = { delays_ms: [], deadlines_ms: [60_000] };

export const BUCKET = 'bucket';

/** A MinIO server on loopback with one empty bucket. */
export class Minio {
  readonly #proxies: FaultProxy[] = [];

  private constructor(
    readonly port: number,
    private readonly server: Program,
    private readonly home: string,
  ) {}

  /** `fixed_port` is for a test that has its own network namespace. */
  static async start(fixed_port?: number): Promise<Minio> {
    if (MINIO === undefined) throw new Error('minio is not installed; see install_minio in .ci/run');
    const home = await mkdtemp(join(tmpdir(), 'paxosd-minio-'));
    await mkdir(join(home, 'data', BUCKET), { recursive: true });
    const port = fixed_port ?? (await freePorts(1))[0]!;
    const env = {
      HOME: home,
      MINIO_ROOT_USER: S3_ENV.PAXOSD_S3_ACCESS_KEY_ID,
      MINIO_ROOT_PASSWORD: S3_ENV.PAXOSD_S3_SECRET_ACCESS_KEY,
      MINIO_UPDATE: 'off',
      MINIO_BROWSER: 'off',
      MINIO_CALLHOME_ENABLE: 'off',
    };
    const command = [MINIO, 'server', '--quiet', '--address', `${LOOPBACK}:${port}`, join(home, 'data')];
    const minio = new Minio(port, new Program('minio', command, { env, cwd: home }), home);
    const store = openStore(minio.url(''), S3_ENV, NO_RETRIES);
    // Until its access control is initialized, the server can list a bucket and then deny a write.
    const list = async (): Promise<unknown> => {
      const health = await fetch(`http://${LOOPBACK}:${port}/minio/health/cluster`, { method: 'HEAD' });
      return health.ok ? store.list('') : undefined;
    };
    try {
      await eventually('MinIO to serve its bucket', () => list().catch(() => undefined), {
        poll_ms: 100,
        seen: () => minio.server.stderr,
      });
    } catch (error) {
      await minio.stop();
      throw error;
    }
    return minio;
  }

  /** The URL of a prefix in the bucket, reached directly or through a proxy. */
  url(prefix: string, proxy?: FaultProxy): string {
    return `s3://${BUCKET}/${prefix}?endpoint=${proxy?.endpoint ?? `http://${LOOPBACK}:${this.port}`}`;
  }

  /** Issues temporary credentials, with the fields of `credential_process`. 15 minutes is the minimum. */
  async assumeRole(): Promise<Record<string, string>> {
    const { PAXOSD_S3_ACCESS_KEY_ID: accessKeyId, PAXOSD_S3_SECRET_ACCESS_KEY: secretAccessKey } = S3_ENV;
    const sts = new AwsClient({ accessKeyId, secretAccessKey, service: 'sts', region: 'us-east-1' });
    const response = await sts.fetch(`http://${LOOPBACK}:${this.port}/`, {
      headers: { 'content-type': 'application/x-www-form-urlencoded' },
      body: 'Action=AssumeRole&Version=2011-06-15&DurationSeconds=900',
    });
    const xml = await response.text();
    if (!response.ok) throw new Error(`AssumeRole failed: ${xml}`);
    const fields = xml.matchAll(/<(AccessKeyId|SecretAccessKey|SessionToken|Expiration)>([^<]*)/g);
    return Object.fromEntries([...fields].map(([, name = '', value = '']) => [name, value]));
  }

  /** Starts a proxy in front of the server. `stop` closes it. */
  async proxy(): Promise<FaultProxy> {
    const proxy = await FaultProxy.start(this.port);
    this.#proxies.push(proxy);
    return proxy;
  }

  async stop(): Promise<void> {
    await Promise.all(this.#proxies.map((proxy) => proxy.close()));
    await this.server.end();
    await rm(this.home, { recursive: true, force: true });
  }
}
