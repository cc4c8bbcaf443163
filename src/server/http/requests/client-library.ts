import type * as Library from 'paxosd/client';

let loading: Promise<typeof Library> | undefined;

/** Loads the client library on first use. Each `import()` would resolve the name again, which takes microseconds. */
export function clientLibrary(): Promise<typeof Library> {
  loading ??= import('paxosd/client');
  return loading;
}
