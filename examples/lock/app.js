/**
 * A lock service with fencing tokens. Each lock has a FIFO queue, and each entry gets an increasing token.
 * The first entry holds the lock and renews its lease. An alarm revokes the lock when the lease expires. The
 * response texts are replicated state and must not change.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { AppError, runApp } from 'paxosd/client';

/** @typedef {import('paxosd/client').TimedHandler} Handler */
/** @typedef {import('paxosd/client').TimedRequest} TimedRequest */
/** @typedef {{ token: number, owner: string, lease_ms: number, count?: number }} Place */

/** @type {Map<string, Place[]>} The queue of each lock. Empty queues are deleted. */
let queues = new Map();
let last_token = 0;

/** @type {Handler} */
function handle(value, request) {
  const { op, lock, token, owner, lease_ms } = parse(value);
  const queue = queues.get(lock) ?? [];
  const [holder] = queue;
  const mine = op === 'acquire' ? ++last_token : token;
  if (op === 'acquire') queue.push({ token: mine, owner, lease_ms });
  const place = queue.findIndex((each) => each.token === mine);
  // A waiting client can also leave the queue.
  if (op === 'release' && place >= 0) queue.splice(place, 1);
  const lives = op === 'renew' && place === 0;
  // A holder with a count acquired the lock under an earlier release, which set no alarm.
  if (queue[0] !== holder || lives || holder?.count !== undefined) lease(lock, queue, request);
  return describe(queue, mine);
}

// Starts a full lease for the first entry of the queue.
/** @param {string} lock @param {Place[]} queue @param {TimedRequest} request */
function lease(lock, queue, { time_ms, later }) {
  const [holder] = queue;
  later(lock, holder && time_ms + holder.lease_ms);
  delete holder?.count;
  if (holder) queues.set(lock, queue);
  else queues.delete(lock);
}

// Returns the holder and, if the caller is in the queue, the number of entries ahead of it.
/** @param {Place[]} queue @param {number} token */
function describe(queue, token) {
  const ahead = queue.findIndex((each) => each.token === token);
  return JSON.stringify({ ...(ahead >= 0 && { token, ahead }), holder: queue[0] ?? null });
}

/** @type {Handler} */
function read(value) {
  const { op, lock, token } = parse(value);
  if (op !== 'look') throw new AppError('only look is a read');
  return describe(queues.get(lock) ?? [], token);
}

// A value can be any text. An invalid request is rejected with the same error on every node.
/** @param {string} value */
function parse(value) {
  /** @type {Partial<Place & { op: string, lock: string }>} */
  let given = {};
  try {
    given = /** @type {typeof given} */ (JSON.parse(value));
  } catch {
    // Rejected below, because it has no op.
  }
  const { op = '', lock, owner, lease_ms, token } = { owner: '', lease_ms: 10_000, token: 0, ...given };
  // Clients of earlier releases send `break` to revoke an expired lock. It is accepted and ignored.
  if (!['acquire', 'renew', 'release', 'look', 'break'].includes(op) || typeof lock !== 'string') {
    throw new AppError('say {"op":"acquire","lock":"NAME"}; there are acquire, renew, release, look');
  }
  if (typeof owner !== 'string') throw new AppError('owner is a text');
  if (![lease_ms, token].every((each) => Number.isSafeInteger(each) && each >= 0)) {
    throw new AppError('lease_ms and token are whole numbers');
  }
  return { op, lock, owner, lease_ms, token };
}

/** @param {string} path */
function save(path) {
  writeFileSync(path, JSON.stringify({ last_token, queues: [...queues] }));
}

/** @param {string} path */
function load(path) {
  const state = /** @type {{ last_token: number, queues: [string, Place[]][] }} */ (
    JSON.parse(readFileSync(path, 'utf8'))
  );
  last_token = state.last_token;
  queues = new Map(state.queues);
}

await runApp(handle, {
  read,
  state: { save, load },
  // The holder's lease has expired.
  later: (lock, request) => lease(lock, queues.get(lock)?.slice(1) ?? [], request),
});
