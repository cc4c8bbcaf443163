/**
 * Rebuilds a node's state from its data directory, before the node sends or receives any message.
 *
 * `recover` locks the directory, reads the node's identity, restores the snapshot that covers the compacted
 * entries, and replays the journal on top of it. The application is not started here; it later loads a
 * snapshot and receives the log like any reader.
 *
 * Invariants:
 *
 * - The lock is taken before anything is read, and is released last, so two processes never share a journal.
 * - Each resource is registered with `cleanup` as soon as it exists, so a start that fails releases all of
 *   them.
 * - `began` is the length of the journal before this incarnation wrote to it. Peers compare it with their
 *   records to detect a disk that was rolled back.
 */
import { resolve } from 'node:path';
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
import { removeVolumeId } from '../journal/volume-id.js';
import type { CallTarget } from '../app/calls/target.js';
import type { Log } from '../common/logging.js';
import type { Application } from '../app/runtime/application.js';
import { openApplication } from '../app/runtime/open-application.js';
import { callPrograms } from '../app/calls/programs.js';
import { UnansweredIndex } from '../app/upgrade/unanswered-index.js';
import { Flushes } from '../journal/flushes.js';
import { advertisedAddress, resolveListenAddress } from '../cluster/endpoint/listening.js';
import { CLIENT_IDS_PER_ROUND } from '../core/types/message.js';
import { publicClusterName } from '../cluster/members/member-lists.js';
import { awsSecretsOfStore, usesS3 } from '../object-store/credentials.js';
import { withholdVariables } from '../process/app-command.js';
import { refuseUnsafe } from '../options/unsafe-settings.js';
import { checkOptions } from './check-options.js';
import { exposedSecrets } from './secret-files.js';
import { consumerOf } from '../options/consumer.js';
import { appPlace, OptionError, timesFrom, type AgentOptions } from '../options/options.js';
import { randomHex } from '../common/platform.js';
import type { CleanupStack } from '../common/cleanup-stack.js';
import { Security } from '../cluster/endpoint/security.js';
import { removalOf } from '../cluster/members/commands.js';
import { FlightRecorder } from './recorder/flight-recorder.js';
import { NodeSnapshots } from '../cluster/snapshots/node-snapshots.js';
import { copySnapshot } from '../cluster/snapshots/snapshot-copy.js';
import { DiskWatch } from './monitoring/disk-watch.js';
import { statusInRecovery } from './monitoring/node-status.js';
import type { AgentStatus } from './monitoring/status.js';
import { filesAtStart } from '../app/runtime/resume.js';

/** The information about a node that is available even during recovery. */
export interface StatusSource {
  /** The address on which the node listens or will listen, for both UDP and TCP. */
  readonly address: Address;
  readonly status: AgentStatus;
}

export interface RecoveryOptions {
  readonly options: AgentOptions;
  readonly log: Log;
  /** Receives a cleanup step for every resource that is opened. */
  readonly cleanup: CleanupStack;
  /** Called once the node's identity is known and before the journal is read, which may take a long time. */
  readonly onIdentified: (node: StatusSource) => void;
  /** Called on a disk failure. No message, vote or response may be sent from then on. */
  readonly onFatal: (error: Error) => void;
}

/** A node whose durable state has been recovered and that has not yet joined the cluster. */
export interface Recovered {
  readonly options: AgentOptions;
  readonly log: Log;
  readonly clock: Clock;
  readonly started_ms: number;
  readonly identity: Identity;
  readonly state: AgentState;
  readonly snapshots: NodeSnapshots;
  readonly application: Application;
  /** The programs that the application may call, by name. */
  readonly programs: ReadonlyMap<string, CallTarget>;
  /** Digests of the responses that clients received. */
  readonly record: ResponseDigests;
  /** The first entry for which this node has sent no response. */
  readonly unanswered_index: UnansweredIndex;
  readonly note: ApplicationMetadata;
  /** The length of the log when this directory was first opened by a release that records `earlier`. */
  readonly earlier: Entry;
  readonly journal: Journal;
  /** Number of batches in the journal at the start of this incarnation. */
  readonly began: number;
  readonly flushes: Flushes;
  readonly flight_recorder: FlightRecorder;
  /** Metadata about the other members, recorded by earlier incarnations. */
  readonly notes: MemberMetadataMap;
  /** The resolved listen address. */
  readonly address: Address;
  readonly security: Security;
}

/** The largest range that `randomInt` supports. */
const MAX_FIRST_READ_INDEX_REQUEST = 2 ** 48 - 1;

/** Reads the data directory and all other files that a node needs. Sends and receives no messages. */
export async function recover(deps: RecoveryOptions): Promise<Recovered> {
  const { options, log, cleanup, onIdentified } = deps;
  const { data_dir } = options;
  checkOptions(options);
  await protectSecrets(options);
  const clock = new Clock();
  const started_ms = performance.now();
  const lock = await lockDirectory(data_dir);
  cleanup.add(() => lock.release());
  const identity = await readIdentity(data_dir);
  // From here on the directory may vote, which one with a volume ID never has.
  await removeVolumeId(data_dir);
  const state = firstState(identity, options);
  const snapshots = await openSnapshots(data_dir, log);
  const note = await ApplicationMetadata.open(disk, data_dir);
  const { unanswered_index, onJournalRead } = await takeUnansweredIndex(note, state, cleanup);
  const programs = await callPrograms(options, log);
  const { states } = snapshots;
  const { application, record } = await openApplication(identity, options, { states, note, log });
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
  const journal = await readJournal(state, identity, flushes, snapshots, deps);
  onJournalRead(journal);
  const disk_watch = new DiskWatch({ leader_timeout_ms: state.config.leader_timeout_ms, log });
  flushes.watch(disk_watch);
  cleanup.add(() => journal.close().finally(() => disk_watch.stop()));
  const earlier = await beginMetadata(note, state, options);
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
    note,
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

/** Call before any child process is configured. */
async function protectSecrets(options: AgentOptions): Promise<void> {
  refuseUnsafe(...(await exposedSecrets(options)));
  withholdVariables(awsSecretsOfStore(usesS3([options.backup?.url, options.tiebreaker])));
}

/** Records what this start shows about the application. Resolves to `Recovered.earlier`. */
async function beginMetadata(
  note: ApplicationMetadata,
  state: AgentState,
  options: AgentOptions,
): Promise<Entry> {
  const earlier = await note.begin(logLength(state), filesAtStart(state));
  await note.keep({
    // Without a record, an external application may have responded to the existing entries.
    needs_app: options.app !== undefined || (note.needs_app ?? logLength(state) > 0),
    ...(options.app_adopt === true && { is_unchecked: undefined }),
  });
  return earlier;
}

function logLength({ learner, acceptor }: AgentState): Entry {
  return entryOf(Math.max(learner.committed, acceptor.length));
}

/** Returns the agent's state before the journal is replayed. */
function firstState(identity: Identity, options: AgentOptions): AgentState {
  const { agents, joined, cluster, is_backup } = identity;
  if (is_backup) {
    const { data_dir } = options;
    throw new OptionError(
      `${data_dir} is a backup, not a data directory; convert it with "paxosd restore ${data_dir}"`,
    );
  }
  const has_app = options.app !== undefined;
  const is_witness = options.witness === true;
  return newAgent({
    ...DEFAULT_TIMES,
    ...timesFrom(options),
    self: membersOf(identity).self,
    agents,
    cluster,
    shown: publicClusterName({ agents, cluster }, identity.nonce),
    skipped_ids: randomInt(CLIENT_IDS_PER_ROUND / 2),
    ...(joined && { joined: joined.membership }),
    has_app,
    ...(has_app && consumerOf(options).has_versions && { has_versions: true }),
    ...(options.echo === true && { echoes: true }),
    ...(is_witness && { is_witness }),
    ...(options.retained_length !== undefined && { retained_length: options.retained_length }),
    app_follows: has_app && appPlace(identity, options) === 'all',
    // Random, so that a collision with the request numbers of another incarnation is negligible.
    first_read_index_request: randomInt(MAX_FIRST_READ_INDEX_REQUEST),
  });
}

function openSnapshots(data_dir: string, log: Log): Promise<NodeSnapshots> {
  return NodeSnapshots.open({
    storage: disk,
    // The application receives these paths, and may have changed its working directory.
    directory: resolve(data_dir),
    randomHex,
    random: Math.random,
    now_ms: () => performance.now(),
    copy: copySnapshot,
    log,
  });
}

function readJournal(
  state: AgentState,
  { agents }: Identity,
  { mayBegin, onWriting, onDurable }: Flushes,
  { attachments }: NodeSnapshots,
  { options, log, onFatal }: Pick<RecoveryOptions, 'options' | 'log' | 'onFatal'>,
): Promise<Journal> {
  const { data_dir, segment_bytes, onRecovery } = options;
  return openJournal({
    directory: data_dir,
    agents,
    onRecord: (record) => {
      recoverFrom(state, record);
      attachments.recorded(record);
    },
    mayBegin,
    onWriting,
    onDurable,
    // A failed disk is never written to again.
    onFailure: onFatal,
    log,
    ...(onRecovery && { onProgress: onRecovery }),
    ...(segment_bytes !== undefined && { segment_bytes }),
  });
}

/**
 * The stored index is valid only while the node is down, so it is cleared now and stored again at shutdown. Call
 * this before the journal is opened, so that the index is stored after the journal is closed.
 */
async function takeUnansweredIndex(
  note: ApplicationMetadata,
  state: AgentState,
  cleanup: CleanupStack,
): Promise<{ unanswered_index: UnansweredIndex; onJournalRead: (journal: Journal) => void }> {
  const unanswered_index = new UnansweredIndex(state, note.silent_from, note.voters);
  await note.keep({ silent_from: undefined, voters: undefined });
  cleanup.add(() => note.keep(unanswered_index.stored));
  const onJournalRead = (journal: Journal): void => {
    // The start record is durable before a node responds, so a journal without a group was never used.
    if (journal.groups === 0) unanswered_index.onFirstStart();
  };
  return { unanswered_index, onJournalRead };
}
