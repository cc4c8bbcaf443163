import { randomInt } from 'node:crypto';
import { isForgotten, newAgent, recover as recoverFrom } from '../core/agent.js';
import { DEFAULT_TIMES, type AgentState } from '../core/state/state.js';
import type { Address } from '../core/types/address.js';
import { entry as entryOf, type Entry } from '../core/types/ids.js';
import { Clock } from '../driver/clock.js';
import type { ResponseDigests } from '../journal/response-digests.js';
import { ApplicationMetadata } from '../journal/application-metadata.js';
import { membersOf, readIdentity, type Identity } from '../journal/identity.js';
import { openJournal, type Journal } from '../journal/journal.js';
import { lockDirectory } from '../journal/lock.js';
import { readMemberMetadata, type MemberMetadataMap } from '../journal/member-metadata.js';
import { disk } from '../journal/storage.js';
import type { CallProgram } from './calls/call-run.js';
import type { Log } from '../common/logging.js';
import type { Application } from './app/application.js';
import { openApplication } from './app/open-application.js';
import { callPrograms } from './calls/programs.js';
import { UnansweredIndex } from './upgrade/unanswered-index.js';
import { Flushes } from './common/flushes.js';
import { advertisedAddress, resolveListenAddress } from './common/listening.js';
import { publicClusterName } from './common/member-lists.js';
import { appPlace, OptionError, timesFrom, type AgentOptions } from './common/options.js';
import { drawHex } from './common/platform.js';
import type { CleanupStack } from './common/cleanup-stack.js';
import { Security } from './common/security.js';
import { removalOf } from './members/commands.js';
import { FlightRecorder } from './recorder/flight-recorder.js';
import { NodeSnapshots } from './snapshots/node-snapshots.js';
import { copySnapshot } from './snapshots/snapshot-copy.js';
import { DiskWatch } from './monitoring/disk-watch.js';
import { statusInRecovery } from './monitoring/node-status.js';
import type { AgentStatus } from './monitoring/status.js';

/** What can be told of a node at any time. */
export interface StatusSource {
  /** Where the node listens, over UDP and TCP alike, or is to. */
  readonly address: Address;
  readonly status: AgentStatus;
}

export interface RecoveryOptions {
  readonly options: AgentOptions;
  readonly log: Log;
  /** Takes note of everything that is opened. */
  readonly cleanup: CleanupStack;
  /** The data directory has said which node this is. The journal is read next, which may take long. */
  readonly onIdentified: (node: StatusSource) => void;
  /** The disk is at fault: no message, vote or answer may leave any more. */
  readonly onFatal: (error: Error) => void;
}

/** A node that knows again all that it has said, and has yet to take part. */
export interface Recovered {
  readonly options: AgentOptions;
  readonly log: Log;
  readonly clock: Clock;
  readonly started_ms: number;
  readonly identity: Identity;
  readonly state: AgentState;
  readonly snapshots: NodeSnapshots;
  readonly application: Application;
  /** What it may call, by name. */
  readonly programs: ReadonlyMap<string, CallProgram>;
  /** What clients were answered. */
  readonly record: ResponseDigests;
  /** From which entry on they were told nothing here. */
  readonly unanswered_index: UnansweredIndex;
  /** Entries below this one were here when this release, or one like it, was started first. */
  readonly earlier: Entry;
  readonly journal: Journal;
  /** Groups that the journal had before this life. */
  readonly began: number;
  readonly flushes: Flushes;
  readonly flight_recorder: FlightRecorder;
  /** What was noted of the other members in earlier lives. */
  readonly notes: MemberMetadataMap;
  /** Where the node is to listen, by number. */
  readonly address: Address;
  readonly security: Security;
}

/** `randomInt` can't draw more. */
const MAX_FIRST_QUESTION = 2 ** 48 - 1;

/** Reads a data directory, and all other files that a node goes by. Nothing is sent or heard yet. */
export async function recover({
  options,
  log,
  cleanup,
  onIdentified,
  onFatal,
}: RecoveryOptions): Promise<Recovered> {
  const { data_dir } = options;
  const clock = new Clock();
  const started_ms = performance.now();
  const lock = await lockDirectory(data_dir);
  cleanup.add(() => lock.release());
  const identity = await readIdentity(data_dir);
  const state = firstState(identity, options);
  const snapshots = await NodeSnapshots.open({
    storage: disk,
    directory: data_dir,
    drawHex,
    random: Math.random,
    now_ms: () => performance.now(),
    copy: copySnapshot,
    log,
  });
  const note = await ApplicationMetadata.open(disk, data_dir);
  const unanswered_index = new UnansweredIndex(state, note.silent_from);
  // It holds for as long as the node is off.
  await note.keep({ silent_from: undefined });
  cleanup.add(() => note.keep({ silent_from: unanswered_index.from }));
  const programs = await callPrograms(options, log);
  const { application, record } = await openApplication(identity, options, {
    states: snapshots.states,
    note,
    log,
  });
  onIdentified({
    address: identity.self,
    get status() {
      return statusInRecovery(state, started_ms);
    },
  });
  await snapshots.restore(state, identity);
  const flight_recorder = new FlightRecorder({ ...options, log });
  cleanup.add(() => flight_recorder.saveIfFailed());
  const flushes = new Flushes();
  const journal = await readJournal(state, identity, flushes, { options, log, onFatal });
  const earlier = await note.begin(entryOf(Math.max(state.learner.committed, state.acceptor.length)));
  const { leader_timeout_ms } = state.config;
  const disk_watch = new DiskWatch({ leader_timeout_ms, log });
  flushes.watch(disk_watch);
  cleanup.add(() => journal.close().finally(() => disk_watch.stop()));
  if (isForgotten(state)) throw removalOf(state, identity, options);
  const began = journal.groups;
  await journal.writeStartRecord(state.learner.committed);
  const notes = await readMemberMetadata(data_dir, identity.agents);
  const address = await resolveListenAddress(identity, options);
  const security = await Security.open(options, {
    state,
    here: address,
    place: advertisedAddress(state, identity),
    now_ms: clock.now_ms,
    log,
  });
  cleanup.add(() => security.stop());
  return {
    options,
    log,
    clock,
    started_ms,
    identity,
    state,
    snapshots,
    application,
    record,
    unanswered_index,
    earlier,
    programs,
    journal,
    began,
    flushes,
    flight_recorder,
    notes,
    address,
    security,
  };
}

/** An agent as it begins, before its journal tells it what it was. */
function firstState(identity: Identity, options: AgentOptions): AgentState {
  const { agents, joined, cluster, is_backup } = identity;
  if (is_backup) {
    const { data_dir } = options;
    throw new OptionError(
      `${data_dir} is a backup, and no member's data directory; "paxosd restore ${data_dir}" makes one of it`,
    );
  }
  const has_app = options.app !== undefined;
  return newAgent({
    ...DEFAULT_TIMES,
    ...timesFrom(options),
    self: membersOf(identity).self,
    agents,
    cluster,
    shown: publicClusterName({ agents, cluster }),
    ...(joined && { joined: joined.membership }),
    has_app,
    app_follows: has_app && appPlace(identity, options) === 'all',
    // No other life comes there, but by a chance that needn't be reckoned with.
    first_question: randomInt(MAX_FIRST_QUESTION),
  });
}

function readJournal(
  state: AgentState,
  { agents }: Identity,
  { mayBegin, onWriting, onDurable }: Flushes,
  { options, log, onFatal }: Pick<RecoveryOptions, 'options' | 'log' | 'onFatal'>,
): Promise<Journal> {
  const { data_dir, segment_bytes, onRecovery } = options;
  return openJournal({
    directory: data_dir,
    agents,
    onRecord: (record) => recoverFrom(state, record),
    mayBegin,
    onWriting,
    onDurable,
    // Nothing more is written to a disk that fails.
    onFailure: onFatal,
    log,
    ...(onRecovery && { onProgress: onRecovery }),
    ...(segment_bytes !== undefined && { segment_bytes }),
  });
}
