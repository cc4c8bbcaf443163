import { AwsClient } from 'aws4fetch';
import { existsSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { homedir, tmpdir } from 'node:os';
import { join } from 'node:path';

import { openStore } from '../../src/object-store/open-store.js';
import { freePorts, LOOPBACK } from './cluster-ports.js';
import { BUCKET, NO_RETRIES, S3_ENV } from './minio.js';
import { eventually, findOnPath, Program } from './process.js';

/** The location that CONTRIBUTING.md gives for the installation. */
const INSTALLED = join(
  process.env['XDG_CACHE_HOME'] ?? join(homedir(), '.cache'),
  'paxosd-seaweedfs/bin/weed',
);
export const WEED = findOnPath('weed') ?? (existsSync(INSTALLED) ? INSTALLED : undefined);

const SERVICES = ['s3', 'master', 'volume', 'filer'];
const { PAXOSD_S3_ACCESS_KEY_ID: accessKey, PAXOSD_S3_SECRET_ACCESS_KEY: secretKey } = S3_ENV;

/** A SeaweedFS server on loopback with one empty bucket. */
export class SeaweedFs {
  private constructor(
    private readonly ports: readonly number[],
    private readonly server: Program,
    private readonly home: string,
  ) {}

  static async start(): Promise<SeaweedFs> {
    if (WEED === undefined) throw new Error('SeaweedFS is not installed; see CONTRIBUTING.md');
    const home = await mkdtemp(join(tmpdir(), 'paxosd-seaweedfs-'));
    const identity = {
      name: 'test',
      credentials: [{ accessKey, secretKey }],
      actions: ['Admin', 'Read', 'List', 'Write'],
    };
    await writeFile(join(home, 's3.json'), JSON.stringify({ identities: [identity] }));
    const ports = await freePorts(2 * SERVICES.length);
    const command = [
      ...[WEED, `-logdir=${home}`, 'server', `-dir=${home}`, `-ip=${LOOPBACK}`, `-ip.bind=${LOOPBACK}`],
      ...SERVICES.flatMap((name, i) => [
        `-${name}.port=${ports[2 * i]}`,
        `-${name}.port.grpc=${ports[2 * i + 1]}`,
      ]),
      ...[
        '-s3',
        '-s3.config=s3.json',
        '-s3.port.iceberg=0',
        '-s3.localSocket=s3.sock',
        '-filer.localSocket=filer.sock',
      ],
      ...[
        '-master.telemetry=false',
        '-master.volumeSizeLimitMB=64',
        '-volume.max=32',
        '-volume.minFreeSpace=0',
      ],
    ];
    const server = new Program('SeaweedFS', command, { env: { HOME: home }, cwd: home });
    const seaweed = new SeaweedFs(ports, server, home);
    try {
      await eventually('SeaweedFS to store an object', () => seaweed.#createBucket().catch(() => undefined), {
        poll_ms: 250,
        seen: () => server.stderr.slice(-2_000),
      });
    } catch (error) {
      await seaweed.stop();
      throw error;
    }
    return seaweed;
  }

  /** The S3 port opens before the volume server has registered, so only a write shows readiness. */
  async #createBucket(): Promise<unknown> {
    const client = new AwsClient({
      accessKeyId: accessKey,
      secretAccessKey: secretKey,
      service: 's3',
      region: 'us-east-1',
      retries: 0,
    });
    await (await client.fetch(`${this.endpoint}/${BUCKET}`, { method: 'PUT' })).text();
    return openStore(this.url('ready'), S3_ENV, NO_RETRIES).put('object', Buffer.alloc(4_096));
  }

  get endpoint(): string {
    return `http://${LOOPBACK}:${this.ports[0]}`;
  }

  url(prefix: string): string {
    return `s3://${BUCKET}/${prefix}?endpoint=${this.endpoint}`;
  }

  async stop(): Promise<void> {
    await this.server.end();
    // No flag moves these sockets.
    for (const [i, name] of SERVICES.entries()) {
      await rm(`/tmp/seaweedfs-${name}-grpc-${this.ports[2 * i + 1]}.sock`, { force: true });
    }
    await rm(this.home, { recursive: true, force: true });
  }
}
