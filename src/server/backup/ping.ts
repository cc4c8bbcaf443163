import { sendRequest } from '../../common/http-client.js';
import { VERSION } from '../../common/version.js';
import { errorCode } from '../../common/errors.js';

const TIMEOUT_MS = 10_000;

/**
 * Requests the URL of `--backup-ping` without following redirects. Resolves to the cause of a failure, which
 * omits the URL because that usually contains a secret.
 */
export async function ping(url: string): Promise<string | undefined> {
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  const headers = { 'user-agent': `paxosd/${VERSION}`, accept: '*/*' };
  try {
    const { statusCode: status = 0 } = (await sendRequest(new URL(url), { signal, headers })).destroy();
    return status >= 200 && status < 300 ? undefined : `HTTP ${status}`;
  } catch (error) {
    return signal.aborted
      ? `no response within ${TIMEOUT_MS / 1000} s`
      : `no response (${errorCode(error as Error)})`;
  }
}
