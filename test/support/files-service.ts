import { createHash, randomBytes } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import { EVERY } from './depth.js';
import { eventually, PROJECT } from './process.js';
import { ProgramMachine } from './program-machine.js';

/** Unpaced uploads take all CPU time, which only the deeper run can afford. */
const UPLOAD_PAUSE_MS = EVERY ? 0 : 50;
const RETRY_PAUSE_MS = 50;

export interface Listing {
  readonly secret: string;
  /** The SHA-1 of each row's file, or null if the file is missing. */
  readonly uploads: Record<string, string | null>;
}

/** Runs `files_server.py`, which stores uploads in a directory. */
export class FilesMachine extends ProgramMachine {
  get command(): string[] {
    return ['python3', `${PROJECT}test/system/integration/files_server.py`, `${this.port}`, this.path];
  }

  /** Uploads random bytes. Once that is acknowledged, adds their digest to `acknowledged`. */
  async upload(acknowledged: Listing['uploads'], bytes = 20_000, port = this.proxy_port): Promise<void> {
    const [name, body] = [randomBytes(6).toString('hex'), randomBytes(bytes)];
    const response = await fetch(`http://127.0.0.1:${port}/${name}`, { method: 'PUT', body });
    if ((await response.text()) !== 'true') throw new Error(`the upload failed with ${response.status}`);
    acknowledged[name] = createHash('sha1').update(body).digest('hex');
  }

  /** Retries, because a failover may interrupt the request. */
  list(): Promise<Listing> {
    const get = async (): Promise<Listing> => (await fetch(this.url)).json() as Promise<Listing>;
    return eventually('a response', () => get().catch(() => undefined));
  }
}

/** Uploads through each of `machines` until `during` has finished. Failed uploads are not acknowledged. */
export async function underLoad(
  machines: readonly Pick<FilesMachine, 'upload'>[],
  acknowledged: Listing['uploads'],
  during: () => Promise<void>,
  pause_ms = UPLOAD_PAUSE_MS,
  bytes?: number,
): Promise<void> {
  const load = { is_over: false };
  const clients = machines.map(async (machine) => {
    while (!load.is_over) {
      await machine.upload(acknowledged, bytes).then(
        () => pause(pause_ms),
        () => pause(RETRY_PAUSE_MS),
      );
    }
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
