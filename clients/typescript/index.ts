/**
 * `paxosd/client`: the paxosd client library and application SDK (clients/README.md). It does not depend on
 * the server code.
 */
export {
  Client,
  type Answer,
  type ClientOptions,
  type ReadOptions,
  type RequestOptions,
  type Session,
  type WatchOptions,
} from './client.js';
export {
  certaintyOf,
  DefiniteError,
  ERROR_CODES,
  ExecutedError,
  LOCAL_CODES,
  RequestError,
  UnknownOutcomeError,
  type Asked,
  type Certainty,
} from './errors.js';
export type { WatchEvent } from './watch.js';
export { lookupInSubprocess } from './lookup.js';
export {
  AppError,
  readAppAddress,
  runApp,
  serveApp,
  type AppHandler,
  type AppOptions,
  type AppState,
  type BackgroundSave,
  type TimedHandler,
  type TimedOptions,
} from './app.js';
export type { AppDatabase } from './database.js';
export { SqliteApp, type SqliteAppOptions, type SqliteHandler } from './sqlite/app.js';
export type { SqliteConnection } from './sqlite/driver.js';
export type { Migration } from './sqlite/migrations.js';
export { TestDriver, type PendingAlarm, type PendingCall, type TestDriverOptions } from './test-driver.js';
export type { AppRequest, TimedRequest } from './requests.js';
export {
  formatServer,
  isLoggable,
  MAX_VALUE_COST,
  parseServers,
  valueCost,
  type ServerAddress,
} from './messages.js';
export { decodeKvAnswer, encodeKvRequest, KvError, KvStore, type KvAnswer, type KvRequest } from './kv.js';
