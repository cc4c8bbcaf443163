import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { readWholeText } from '../../common/file-io.js';
import type { Address } from '../../core/types/address.js';
import { packageDirectory } from '../../common/version.js';
import { json, type Routes } from './routes.js';
import { serveHttp } from './server.js';

/**
 * Returns the path of the laboratory page. It is self-contained, so any web server can serve it and a browser
 * can open it from disk.
 */
export function laboratoryFile(): string {
  return join(packageDirectory(), 'dist/pages/lab.html');
}

export interface ServedLaboratory {
  /** The URL to open in a browser. */
  readonly url: string;
  readonly close: () => Promise<void>;
}

/**
 * Serves the laboratory, optionally with a scenario or recording (`opened`) to open at step `at`. Port 0
 * selects a free port. A random key in the URL protects the recording from other users and other pages.
 */
export async function serveLaboratory(
  address: Address,
  opened?: string,
  at?: number | 'end',
): Promise<ServedLaboratory> {
  const key = randomBytes(16).toString('hex');
  const routes: Routes = {
    '/': {
      methods: ['GET'],
      open_to: 'everybody',
      answer: async () => ({
        code: 200,
        type: 'text/html; charset=utf-8',
        body: await readWholeText(laboratoryFile()),
      }),
    },
    '/opened': {
      methods: ['GET'],
      open_to: 'everybody',
      answer: ({ query }) =>
        opened === undefined || query.get('key') !== key
          ? json(404, {
              error: 'missing or invalid key; open the complete URL that was printed',
            })
          : { code: 200, type: 'text/plain; charset=utf-8', body: opened },
    },
  };
  const server = await serveHttp(address, routes);
  const host = address.address.includes(':') ? `[${address.address}]` : address.address;
  const place = opened === undefined ? '' : `#open=${key}${at === undefined ? '' : `&at=${at}`}`;
  return { url: `http://${host}:${server.port}/${place}`, close: () => server.close() };
}
