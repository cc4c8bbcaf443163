import { createHash, randomBytes } from 'node:crypto';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { freePorts } from './cluster-ports.js';
import type { Cluster, TestNode } from './cluster.js';
import { eventually, PROJECT } from './process.js';

export interface Listing {
  readonly secret: string;
  /** The SHA-1 of each row's file, or null if the file is missing. */
  readonly uploads: Record<string, string | null>;
}

/** A node with its own directory for `files_server.py`. */
export class FilesMachine {
  readonly path: string;

  private constructor(
    readonly node: TestNode,
    folder: string,
    readonly port: number,
    readonly front: number,
  ) {
    mkdirSync(folder);
    this.path = join(folder, 'files');
  }

  static async on(
    all: Cluster,
    nodes: readonly TestNode[] = all.nodes,
  ): Promise<[FilesMachine, FilesMachine, FilesMachine]> {
    const ports = await freePorts(2 * nodes.length);
    const machines = nodes.map(
      (node, i) =>
        new FilesMachine(node, join(all.directory, `machine-${node.port}`), ports[2 * i]!, ports[2 * i + 1]!),
    );
    return machines as [FilesMachine, FilesMachine, FilesMachine];
  }

  get command(): string[] {
    return ['python3', `${PROJECT}test/integration/files_server.py`, `${this.port}`, this.path];
  }

  flags(...keep: readonly string[]): string[] {
    const paths = (keep.length > 0 ? keep : [this.path]).flatMap((path) => ['--keep', path]);
    return ['--run', this.command.join(' '), ...paths, '--front', `127.0.0.1:${this.front}=${this.port}`];
  }

  /** Uploads random bytes. Once that is acknowledged, adds their digest to `acknowledged`. */
  async upload(acknowledged: Listing['uploads'], bytes = 20_000, port = this.front): Promise<void> {
    const [name, body] = [randomBytes(6).toString('hex'), randomBytes(bytes)];
    const response = await fetch(`http://127.0.0.1:${port}/${name}`, { method: 'PUT', body });
    if ((await response.text()) !== 'true') throw new Error(`the upload failed with ${response.status}`);
    acknowledged[name] = createHash('sha1').update(body).digest('hex');
  }

  /** Retries, because a failover may interrupt the request. */
  list(): Promise<Listing> {
    const get = async (): Promise<Listing> =>
      (await fetch(`http://127.0.0.1:${this.front}/`)).json() as Promise<Listing>;
    return eventually('a response', () => get().catch(() => undefined));
  }

  logged(code: string): string {
    return this.node.process
      .log(code)
      .map(({ msg }) => msg)
      .join('\n');
  }
}

/** Returns the primary, and then the other machines. */
export function byRole(
  machines: readonly FilesMachine[],
): Promise<[FilesMachine, FilesMachine, FilesMachine]> {
  return eventually('a primary', async () => {
    for (const machine of machines.filter(({ node }) => node.running)) {
      if ((await machine.node.status())?.kept?.runs_on !== machine.node.name) continue;
      return [machine, ...machines.filter((other) => other !== machine)] as [
        FilesMachine,
        FilesMachine,
        FilesMachine,
      ];
    }
    return undefined;
  });
}

/** Uploads through each of `machines` until `during` has finished. Failed uploads are not acknowledged. */
export async function underLoad(
  machines: readonly FilesMachine[],
  acknowledged: Listing['uploads'],
  during: () => Promise<void>,
): Promise<void> {
  const load = { is_over: false };
  const clients = machines.map(async (machine) => {
    while (!load.is_over)
      await machine.upload(acknowledged).catch(() => new Promise((resolve) => setTimeout(resolve, 50)));
  });
  try {
    await during();
  } finally {
    load.is_over = true;
  }
  await Promise.all(clients);
}

/** Waits until further uploads have been acknowledged. */
export async function progress(acknowledged: Listing['uploads'], count = 5): Promise<void> {
  const goal = Object.keys(acknowledged).length + count;
  await eventually('more acknowledged uploads', () => Object.keys(acknowledged).length >= goal || undefined);
}
