import { stat } from 'node:fs/promises';
import { parseCalls } from '../app/calls/programs.js';
import { whyNotPrivate } from '../keys/key-file.js';
import type { AgentOptions } from '../options/options.js';

/**
 * Returns a reason for each of the node's secrets that every local user can read. The cluster key is checked
 * whenever it is read. A file that cannot be examined is left to its reader, which reports the cause.
 */
export function exposedSecrets(options: AgentOptions): Promise<(string | undefined)[]> {
  const files = [
    { setting: '--backup-key', path: options.backup?.key_file },
    { setting: 'PAXOSD_S3_CREDENTIALS_FILE', path: process.env['PAXOSD_S3_CREDENTIALS_FILE'] },
    ...parseCalls(options).map((call) => ({
      setting: call.label,
      path: 'service' in call ? call.service.headers : undefined,
    })),
  ];
  return Promise.all(
    files.map(async ({ setting, path = '' }) => {
      const found = await stat(path).catch(() => undefined);
      const reason = found?.isFile() === true ? whyNotPrivate(path, found.mode) : undefined;
      return reason && `${setting}: ${reason}`;
    }),
  );
}
