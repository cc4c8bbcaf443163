import { randomBytes } from 'node:crypto';

/** Calls `done` after `ms` milliseconds. Returns a function that cancels the call. */
export type After = (ms: number, done: () => void) => () => void;

/** Implements `After` with Node.js timers, which warn about a negative delay. */
export const afterTimeout: After = (ms, done) => {
  const timer = setTimeout(done, Math.max(0, Math.ceil(ms)));
  return () => clearTimeout(timer);
};

/** Returns `bytes` random bytes in hexadecimal. */
export const randomHex = (bytes: number): string => randomBytes(bytes).toString('hex');
