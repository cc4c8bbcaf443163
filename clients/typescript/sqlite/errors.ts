/** Decides whether an exception would occur on every node, so that it may fail only its request. */

/**
 * - `deterministic`: it follows from the request and the state.
 * - `local`: it depends on the machine or the moment.
 * - `damage`: the database file cannot be trusted.
 */
export type ErrorKind = 'deterministic' | 'local' | 'damage';

/** A statement or function that the adapter does not permit. The message has the remedy. */
export class RefusedSql extends Error {
  override readonly name = 'RefusedSql';
}

export const NOT_SYNCHRONOUS =
  'the handlers and migrations of a SqliteApp must be synchronous; remove `async`';

/** `node:sqlite` reports these numbers, and `better-sqlite3` the names. */
const RESULT_CODES: Readonly<Record<number, string>> = {
  1: 'ERROR',
  5: 'BUSY',
  6: 'LOCKED',
  11: 'CORRUPT',
  18: 'TOOBIG',
  19: 'CONSTRAINT',
  20: 'MISMATCH',
  23: 'AUTH',
  25: 'RANGE',
  26: 'NOTADB',
  267: 'CORRUPT_VTAB',
};

/**
 * A statement causes `CORRUPT_VTAB` if it misuses a full-text index, so a rebuild would repeat it. `LOCKED` is a
 * conflict within one connection.
 */
const DETERMINISTIC_CODES = new Set(
  'ERROR LOCKED TOOBIG CONSTRAINT MISMATCH AUTH RANGE CORRUPT_VTAB'.split(' '),
);

/** With this text, `BUSY` refers to the handler's own unfinished statement, and not to another process. */
const OWN_STATEMENT = 'SQL statements in progress';

const LOCAL_NODE_CODES = new Set([
  'ERR_MEMORY_ALLOCATION_FAILED',
  'ERR_MODULE_NOT_FOUND',
  'MODULE_NOT_FOUND',
  'ERR_DLOPEN_FAILED',
]);

/** V8 gives these errors no code. */
const EXHAUSTION = /^Maximum call stack size exceeded|allocation failed|out of memory/i;

/** Bounds the search, because causes can form a cycle. */
const MAX_CAUSES = 16;

/** Returns SQLite's result code without its prefix, or undefined for any other error. */
export function resultCodeOf(error: unknown): string | undefined {
  const { code, errcode } = (error ?? {}) as { code?: unknown; errcode?: unknown };
  if (typeof errcode === 'number') return RESULT_CODES[errcode] ?? RESULT_CODES[errcode & 0xff] ?? 'OTHER';
  if (typeof code !== 'string') return undefined;
  if (code === 'SQLITE_CORRUPT_VTAB') return 'CORRUPT_VTAB';
  if (code.startsWith('UNKNOWN_SQLITE_ERROR')) return 'OTHER';
  return /^SQLITE_([A-Z]+)/.exec(code)?.[1];
}

/** Classifies an error and its causes. */
export function kindOf(error: unknown): ErrorKind {
  let current = error;
  for (let depth = 0; depth < MAX_CAUSES && current instanceof Error; depth++) {
    const kind = ownKindOf(current);
    if (kind !== 'deterministic') return kind;
    current = current.cause;
  }
  return 'deterministic';
}

function ownKindOf(error: NodeJS.ErrnoException): ErrorKind {
  const code = resultCodeOf(error);
  if (code === 'CORRUPT' || code === 'NOTADB') return 'damage';
  if (code === 'BUSY' && error.message.includes(OWN_STATEMENT)) return 'deterministic';
  if (code !== undefined) return DETERMINISTIC_CODES.has(code) ? 'deterministic' : 'local';
  const is_exhausted = error instanceof RangeError && EXHAUSTION.test(error.message);
  const is_local = is_exhausted || error.syscall !== undefined || LOCAL_NODE_CODES.has(error.code ?? '');
  return is_local ? 'local' : 'deterministic';
}
