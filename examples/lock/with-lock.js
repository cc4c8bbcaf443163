import { setTimeout as sleep } from 'node:timers/promises';

/** @typedef {import('paxosd/client').RequestOptions} RequestOptions */
/** @typedef {{ token?: number, ahead?: number }} QueuePosition */
/** @typedef {(request: object, options?: RequestOptions) => Promise<QueuePosition>} Ask */

/** Renewals per lease period. */
const RENEWALS = 4;
/** The work is aborted after this fraction of the lease without a renewal. It has the remainder to stop. */
const ABORT_FRACTION = 3 / 4;

/**
 * Acquires a lock, runs `work` and releases the lock. `work` receives the fencing token, which it must pass
 * with every write, and a signal that aborts when the lock may be lost. `options.signal` cancels the wait.
 *
 * @template T
 * @param {import('paxosd/client').Client} client
 * @param {string} lock
 * @param {(token: number, lost: AbortSignal) => Promise<T>} work
 * @param {{ owner?: string, lease_ms?: number, signal?: AbortSignal }} [options]
 * @returns {Promise<T>}
 */
export async function withLock(client, lock, work, options = {}) {
  const { owner = '', lease_ms = 10_000, signal = new AbortController().signal } = options;
  /** @type {Ask} */
  const ask = async (request, how) => {
    const asked = client.request(JSON.stringify({ lock, ...request }), how);
    const { value } = await asked.catch((/** @type {unknown} */ error) => {
      throw how?.signal?.aborted ? how.signal.reason : error;
    });
    if (value.startsWith('error: ')) throw new Error(value);
    return /** @type {QueuePosition} */ (JSON.parse(value));
  };
  const { token = 0 } = await ask({ op: 'acquire', owner, lease_ms }, { signal });
  try {
    // No timeout, because the position in the queue survives any period without a leader.
    const no_timeout = { signal, timeout_ms: Infinity };
    for await (const { value } of client.watch(JSON.stringify({ op: 'look', lock, token }), no_timeout)) {
      const { ahead = 0 } = /** @type {QueuePosition} */ (JSON.parse(value));
      if (ahead === 0) break;
    }
    signal.throwIfAborted();
    return await keep(ask, token, lease_ms, work);
  } finally {
    // If the release fails, the lock expires with its lease.
    await ask({ op: 'release', token }).catch(() => undefined);
  }
}

/**
 * Runs `work` while renewing the lease.
 *
 * @template T
 * @param {Ask} ask
 * @param {number} token
 * @param {number} lease_ms
 * @param {(token: number, lost: AbortSignal) => Promise<T>} work
 */
async function keep(ask, token, lease_ms, work) {
  const [lost, done] = [new AbortController(), new AbortController()];
  let end_ms = performance.now() + lease_ms * ABORT_FRACTION;
  const renew = async () => {
    // The new lease cannot start before the request is sent.
    const now_ms = performance.now();
    const options = { timeout_ms: Math.max(0, end_ms - now_ms), signal: done.signal };
    const { ahead } = await ask({ op: 'renew', token }, options);
    if (ahead !== 0) throw new Error('the lock is lost: its lease expired before it was renewed');
    end_ms = now_ms + lease_ms * ABORT_FRACTION;
  };
  const renewing = async () => {
    for (;;) {
      await sleep(lease_ms / RENEWALS, undefined, { signal: done.signal });
      await renew();
    }
  };
  await renew();
  const over = renewing().catch((/** @type {unknown} */ error) => lost.abort(error));
  try {
    return await work(token, lost.signal);
  } finally {
    done.abort();
    await over;
  }
}
