import { DEFAULT_GRACE_MS } from '../../keep/primary/primary-monitor.js';
import { DEFAULT_TIMES } from '../../core/state/state.js';
import type { FlagTable, FlagValues } from './flag.js';
import { addressOf, timeout, wholeNumber } from './values.js';

/** One hour. The cluster has a single copy of new writes for this long. */
const MAX_READMIT_MS = 3_600_000;

/** Ten minutes. A longer value is probably in the wrong unit. */
const MAX_GRACE_MS = 600_000;

/** The flags for a node's role in the cluster, and for the detection of failures. */
export const MEMBERSHIP_FLAGS = {
  address: {
    value: '<host:port>',
    help: 'advertised address of a node that joins, if it differs from --listen',
    parse: addressOf('--address'),
    is_own: true,
    is_start_only: true,
  },
  learner: { help: 'join as a non-voting member', is_own: true, is_start_only: true },
  serveAlone: {
    help: 'serve on the first machine of --join before a second one votes, although writes are then on one disk',
    is_start_only: true,
  },
  witness: {
    help: 'vote and store the log, but run no program and never lead',
    conflicts: ['app', 'run', 'keep', 'front', 'tiebreaker'],
    sets: 'witness',
    is_start_only: true,
  },
  lastResort: {
    help: 'make this node the primary only if no other can run the program; for a distant or weak machine',
    is_own: true,
    is_start_only: true,
  },
  tiebreaker: {
    value: '[url]',
    help: 'S3 bucket that lets one of two voters continue alone when the other fails (default URL: that of --backup-to)',
    sets: 'tiebreaker',
    is_start_only: true,
  },
  readmitMs: {
    value: '<ms>',
    help:
      'with --tiebreaker: time that a failed member must stay reachable before it votes again; ' +
      'doubles if it fails again soon',
    default: '25 leader timeouts',
    parse: wholeNumber(1, MAX_READMIT_MS),
    sets: 'readmit_ms',
    is_start_only: true,
  },
  failoverGraceMs: {
    value: '<ms>',
    help: 'time for which a silent or isolated primary may stall before another node starts the program',
    default: `${DEFAULT_GRACE_MS}, or the leader timeout if that is longer`,
    parse: wholeNumber(1, MAX_GRACE_MS),
  },
  heartbeatMs: {
    value: '<ms>',
    help: 'leader heartbeat interval',
    default: DEFAULT_TIMES.heartbeat_ms,
    parse: timeout,
    sets: 'heartbeat_ms',
  },
  leaderTimeoutMs: {
    value: '<ms>',
    help: 'time without a message from the leader before an election starts',
    default: DEFAULT_TIMES.leader_timeout_ms,
    parse: timeout,
    sets: 'leader_timeout_ms',
  },
} as const satisfies FlagTable;

export type MembershipFlags = FlagValues<typeof MEMBERSHIP_FLAGS>;
