import { MAX_PENDING_BYTES } from '../../app/time/pending-limit.js';
import { DEFAULT_LISTENER_LIMITS } from '../../net/clients/listener-options.js';
import { SNAPSHOT_LOG_BYTES } from '../../cluster/snapshots/snapshot-scheduler.js';
import { DEFAULT_TIMES } from '../../core/state/state.js';
import { SEGMENT_BYTES } from '../../journal/segment.js';
import { HTTP_IDLE_MS } from '../../server/http/server.js';
import { RECORD_BYTES } from '../../server/recorder/flight-recorder.js';
import type { FlagTable, FlagValues } from './flag.js';
import { timeout, wholeNumber } from './values.js';

/** Above any realistic file descriptor limit. */
const MAX_CONNECTIONS = 1_000_000;

/** Short messages need 1 KiB. A value above 1 GiB is probably given in the wrong unit. */
const MIN_BYTES = 1024;
const MAX_BYTES = 2 ** 30;

/** Replaying a terabyte of log takes hours. */
const MAX_SNAPSHOT_LOG_BYTES = 2 ** 40;

/** The flight recorder is smaller with `--keep`, because a program has only one changeset in flight. */
export const PROGRAM_RECORD_BYTES = 4 * 1024 * 1024;

/** The flags that limit a node's connections, memory and files. */
export const LIMIT_FLAGS = {
  requestTimeoutMs: {
    value: '<ms>',
    help: 'time after which a pending request fails with an unknown outcome',
    default: DEFAULT_TIMES.request_timeout_ms,
    parse: timeout,
    sets: 'request_timeout_ms',
  },
  idleMs: {
    value: '<ms>',
    help: 'idle timeout for connections with no pending requests',
    default: DEFAULT_LISTENER_LIMITS.idle_ms,
    parse: timeout,
    sets: 'idle_ms',
  },
  httpIdleMs: {
    value: '<ms>',
    help: 'idle timeout for HTTP connections; set it above that of any load balancer',
    default: HTTP_IDLE_MS,
    parse: timeout,
    sets: 'http_idle_ms',
  },
  maxConnections: {
    value: '<n>',
    help: 'maximum client and application connections, including slots reserved for peers',
    default: DEFAULT_LISTENER_LIMITS.max_connections,
    parse: wholeNumber(1, MAX_CONNECTIONS),
    sets: 'max_connections',
  },
  maxLineBytes: {
    value: '<n>',
    help: 'maximum size of a client message',
    default: DEFAULT_LISTENER_LIMITS.max_line_bytes,
    parse: wholeNumber(MIN_BYTES, MAX_BYTES),
    sets: 'max_line_bytes',
  },
  maxBufferedBytes: {
    value: '<n>',
    help: 'maximum output buffered for a slow reader before it is disconnected',
    default: DEFAULT_LISTENER_LIMITS.max_buffered_bytes,
    parse: wholeNumber(MIN_BYTES, MAX_BYTES),
    sets: 'max_buffered_bytes',
  },
  maxPendingBytes: {
    value: '<n>',
    help: 'size of the pending alarms and calls at which new writes are refused',
    default: MAX_PENDING_BYTES,
    parse: wholeNumber(MIN_BYTES, 4 * MAX_BYTES),
    sets: 'max_pending_bytes',
  },
  segmentBytes: {
    value: '<n>',
    help: 'size of new journal segments',
    default: SEGMENT_BYTES,
    parse: wholeNumber(MIN_BYTES, MAX_BYTES),
    sets: 'segment_bytes',
  },
  snapshotLogBytes: {
    value: '<n>',
    help: 'log growth that triggers a snapshot, if the application supports snapshots',
    default: SNAPSHOT_LOG_BYTES,
    parse: wholeNumber(MIN_BYTES, MAX_SNAPSHOT_LOG_BYTES),
    sets: 'snapshot_log_bytes',
  },
  recordBytes: {
    value: '<n>',
    help:
      'memory for the flight recorder (see "paxosd record"); 0 disables it, as on a witness. With --keep it is ' +
      `${PROGRAM_RECORD_BYTES} unless given`,
    default: RECORD_BYTES,
    parse: wholeNumber(0, MAX_BYTES),
    sets: 'record_bytes',
  },
} as const satisfies FlagTable;

export type LimitFlags = FlagValues<typeof LIMIT_FLAGS>;
