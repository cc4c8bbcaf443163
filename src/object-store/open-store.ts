import { storeEnvironment, type Environment } from './credentials.js';
import { DirectoryStore } from './directory-store.js';
import { parseLocation } from './location.js';
import type { ObjectStore } from './object-store.js';
import { S3Store, type RetryPolicy } from './s3-store.js';

/** Returns the store for an S3 URL or a directory, without sending a request. Throws on an invalid URL. */
export function openStore(
  url: string,
  env: Environment = storeEnvironment(),
  retries?: RetryPolicy,
): ObjectStore {
  const location = parseLocation(url);
  return location.kind === 's3' ? new S3Store(location, env, retries) : new DirectoryStore(location.url);
}
