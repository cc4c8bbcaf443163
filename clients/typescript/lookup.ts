import { execFile } from 'node:child_process';
import dns, { type LookupAddress } from 'node:dns';
import type { LookupFunction } from 'node:net';

type Addresses = Promise<LookupAddress[]>;

/** Wraps `look` so that concurrent lookups of a name are merged and the result is cached for `kept_ms`. */
function share(look: (name: string) => Addresses, kept_ms: number): LookupFunction {
  const known = new Map<string, { readonly addresses: Addresses; until_ms: number }>();
  const addressesOf = (name: string): Addresses => {
    const last = known.get(name);
    if (last !== undefined && performance.now() < last.until_ms) return last.addresses;
    const next = { addresses: look(name), until_ms: Infinity };
    known.set(name, next);
    const settled = (): number => (next.until_ms = performance.now() + kept_ms);
    next.addresses.then(settled, settled);
    return next.addresses;
  };
  return (name, options, callback) => {
    addressesOf(name).then(
      (addresses) => {
        const [first] = addresses;
        if (options.all || first === undefined) callback(null, addresses);
        else callback(null, first.address, first.family);
      },
      (error: unknown) => callback(error as NodeJS.ErrnoException, []),
    );
  };
}

function lookHere(name: string): Addresses {
  return new Promise((resolve, reject) => {
    dns.lookup(name, { all: true }, (error, found) => {
      if (error === null) resolve(found);
      else reject(error);
    });
  });
}

/**
 * Like `dns.lookup`, but merges concurrent lookups of a name. A lookup cannot be cancelled, and it occupies
 * one of the few threads that also perform file I/O until it completes or times out.
 */
export const lookupOnce: LookupFunction = share(lookHere, 0);

/** Resolves its argument and prints the result. */
const SCRIPT = `require('node:dns').lookup(process.argv[1], { all: true }, (error, found) => {
  process.stdout.write(JSON.stringify(error ? { code: error.code, message: error.message } : found));
});`;

function lookElsewhere(name: string): Addresses {
  if (name === 'localhost') return lookHere(name);
  return new Promise((resolve, reject) => {
    const child = execFile(process.execPath, ['-e', SCRIPT, name], { env: {} }, (failure, stdout) => {
      process.off('exit', end);
      if (failure !== null) return reject(new Error(failure.message, { cause: failure }));
      const found = JSON.parse(stdout) as LookupAddress[] | { code: string; message: string };
      if (Array.isArray(found)) resolve(found);
      else reject(Object.assign(new Error(found.message), found));
    });
    const end = (): void => void child.kill('SIGKILL');
    // Until the next tick after a failed spawn, `kill` signals an uninitialized pid.
    if (child.pid !== undefined) process.on('exit', end);
  });
}

/** Cache lifetime. Avoids a process for each connection attempt. */
const KEPT_MS = 5000;

/**
 * Resolves a name in a child process, for `new Client({ lookup: lookupInSubprocess })`. A pending lookup in
 * the main process blocks even `process.exit` until the name server responds or the resolver times out, which
 * takes 10 s or more. Results are cached for 5 s.
 */
export const lookupInSubprocess: LookupFunction = share(lookElsewhere, KEPT_MS);

/** Describes a connection failure, with one error for each address of the host name. */
export function reasonOf(error: Error): string {
  if (!(error instanceof AggregateError)) return error.message;
  return error.errors.map((one) => (one instanceof Error ? one.message : String(one))).join(', ');
}
