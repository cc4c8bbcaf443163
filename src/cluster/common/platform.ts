import { randomBytes } from 'node:crypto';
import type { After } from '../../driver/ports.js';

/** Implements `After` with Node.js timers. */
export const afterTimeout: After = (ms, done) => {
  const timer = setTimeout(done, Math.ceil(ms));
  return () => clearTimeout(timer);
};

/** Returns `bytes` random bytes in hexadecimal. */
export const randomHex = (bytes: number): string => randomBytes(bytes).toString('hex');
