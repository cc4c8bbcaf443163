/**
 * Hashes that identify the log at the places where a continuous backup may end (spec.md, "Log hashes").
 * Snapshots contain them, so a node can prove that the backup is a prefix of its log after it has compacted
 * those entries.
 *
 * One hash at the snapshot's entry could not be compared with a backup that ends earlier, and a hash for
 * every entry would grow with the log. The uploader therefore marks the places with unique entries, the
 * barriers.
 */
import { NO_REQUEST, type Decree } from './decree.js';
import { NO_CLIENT } from './ids.js';
import { textOf } from './value.js';

/** The hashes of the log after a barrier, and after each of the next entries. */
export interface HashWindow {
  /** The entry of the barrier. */
  readonly first: number;
  readonly hashes: number[];
}

/**
 * An upload within this many entries of a barrier needs no new one, which a leader that is stopping could not
 * log.
 */
export const WINDOW_ENTRIES = 256;

/** Limits the hashes in a snapshot to about 35 kB. */
export const MAX_WINDOWS = 8;

/** An entry without a session starts with its time, and may continue with the long response to a call. */
const HASHED_LENGTH = 128;

const BARRIER = /^\{"backup_ms":\d+,"nonce":"[0-9a-f]+","uploaded":(\d+)\}$/;

/**
 * `uploaded` is an entry that the backup is known to have reached. Earlier releases take a barrier for a
 * timestamp.
 */
export function barrierEntry(time_ms: number, nonce: string, uploaded: number): Decree {
  return { ...NO_REQUEST, value: JSON.stringify({ backup_ms: time_ms, nonce, uploaded }) };
}

/** A barrier is unique, so its hash needs no earlier entry, and is known before it is chosen. */
export function hashOfBarrier(barrier: Decree): number {
  return hashAfter(0, barrier);
}

/** Call for each committed entry, in log order. */
export function applyToHashes(windows: HashWindow[], entry: number, decree: Decree): void {
  const uploaded = decree.id === NO_CLIENT ? BARRIER.exec(textOf(decree.value))?.[1] : undefined;
  if (uploaded !== undefined) {
    if (windows.length >= MAX_WINDOWS) evictWindow(windows, Number(uploaded));
    windows.push({ first: entry, hashes: [hashOfBarrier(decree)] });
    return;
  }
  const hashes = windows.at(-1)?.hashes;
  if (hashes !== undefined && hashes.length < WINDOW_ENTRIES) {
    hashes.push(hashAfter(hashes.at(-1) ?? 0, decree));
  }
}

/**
 * The barriers of failed uploads must not displace the hash of the last successful one, however many they
 * are.
 */
function evictWindow(windows: HashWindow[], uploaded: number): void {
  const [oldest] = windows;
  if (oldest !== undefined && endOf(oldest) < uploaded) windows.shift();
  else windows.pop();
}

/** The earliest hash that covers all entries below `end`, if there is one. */
export function hashCovering(windows: readonly HashWindow[], end: number): number | undefined {
  const window = windows.find((one) => endOf(one) >= end);
  return window?.hashes[Math.max(0, end - 1 - window.first)];
}

export function copyWindows(windows: readonly HashWindow[]): HashWindow[] {
  return windows.map(({ first, hashes }) => ({ first, hashes: [...hashes] }));
}

function endOf({ first, hashes }: HashWindow): number {
  return first + hashes.length;
}

/** Its session and number identify a request, so its value, which may be large, is not read. */
function hashAfter(previous: number, { id, no, value }: Decree): number {
  const text = id === NO_CLIENT ? textOf(value).slice(0, HASHED_LENGTH) : '';
  return hashOfText(`${previous} ${id} ${no} ${text}`);
}

/**
 * 53 bits from two multiplicative hashes. It detects accidents, and is not cryptographic. Backups store the
 * results.
 */
function hashOfText(text: string): number {
  let low = 0;
  let high = 0;
  for (let i = 0; i < text.length; i++) {
    low = Math.imul(low ^ (low >>> 15) ^ text.charCodeAt(i), 0x85ebca6b);
    high = Math.imul(high ^ (high >>> 13) ^ text.charCodeAt(i), 0xc2b2ae35);
  }
  return (high >>> 11) * 2 ** 32 + (low >>> 0);
}
