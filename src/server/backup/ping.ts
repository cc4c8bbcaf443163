import { get as httpGet } from 'node:http';
import { get as httpsGet } from 'node:https';
import { ADDRESS_TIMEOUT } from '../../common/address-timeout.js';
import { VERSION } from '../../common/version.js';
import { errorCode } from '../../common/errors.js';

const TIMEOUT_MS = 10_000;

/**
 * Requests the URL of `--backup-ping` without following redirects. Resolves to the cause of a failure, which
 * omits the URL because that usually contains a secret.
 */
export function ping(url: string): Promise<string | undefined> {
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  const headers = { 'user-agent': `paxosd/${VERSION}`, accept: '*/*' };
  // Unlike `fetch`, these options override NODE_TLS_REJECT_UNAUTHORIZED and any proxy in the environment.
  const options = { agent: false, rejectUnauthorized: true, signal, headers, ...ADDRESS_TIMEOUT };
  return new Promise<string | undefined>((resolve, reject) => {
    (new URL(url).protocol === 'https:' ? httpsGet : httpGet)(url, options, (response) => {
      const { statusCode: status = 0 } = response;
      resolve(status >= 200 && status < 300 ? undefined : `HTTP ${status}`);
      response.destroy();
    }).on('error', reject);
  }).catch((error: unknown) =>
    signal.aborted
      ? `no response within ${TIMEOUT_MS / 1000} s`
      : `no response (${errorCode(error as Error)})`,
  );
}
