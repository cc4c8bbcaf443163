import { newAgent, recover, restore } from '../core/agent.js';
import { install } from '../core/safety/installation.js';
import { DEFAULT_TIMES, type AgentState } from '../core/state/state.js';
import { mayBegin, missingSnapshotText } from '../core/types/app-version.js';
import { JournalSummaryBuilder } from '../core/types/journal-summary.js';
import type { Entry } from '../core/types/ids.js';
import type { JournalRecord, StoredEntry } from '../core/types/record.js';
import { readBase } from '../journal/base.js';
import { EntryIndex } from '../journal/entry-index.js';
import { EntryReader, type ReadLimit } from '../journal/entry-reader.js';
import { membersOf, readIdentity, type Identity } from '../journal/identity.js';
import { JournalError } from '../journal/journal-error.js';
import { SegmentIndex } from '../journal/segment-index.js';
import { lockDirectory } from '../journal/lock.js';
import { readRecords } from '../journal/recover.js';
import { disk } from '../journal/storage.js';
import { appPath, entryOfName, namesOfSnapshots, objectsPath, readSnapshot } from '../snapshots/files.js';
import { ObjectDirectory } from '../snapshots/object-directory.js';
import type { ObjectFault } from '../snapshots/object-reader.js';
import { bytesOf, objectName, readObjectList } from '../snapshots/objects.js';
import type { Contents } from '../snapshots/text.js';
import { AttachmentCheck } from './attachment-check.js';
import { NO_PROGRESS, type OnProgress, type ProgressSink } from './progress.js';
import { readEvidence, type JournalEvidence } from './source-doubts.js';

/** Progress is reported after objects of this total size. */
const PROGRESS_BYTES = 16 * 1024 * 1024;

const READ_BATCH = { entries: 1024, bytes: 1024 * 1024 };

/** A read-only view of a data directory or a backup. */
export interface RecoverySource {
  readonly directory: string;
  readonly identity: Identity;
  /** Set for a download that is deleted afterwards, so that its files may be moved or linked. */
  readonly is_temporary?: boolean;
  /** The state with which its node would start. */
  readonly state: AgentState;
  readonly journal: JournalEvidence;
  /** The valid snapshots from its first entry on, oldest first. */
  readonly snapshots: readonly string[];
  /** Verifies the attachments, which are otherwise checked only when they are read. */
  readonly attachments: Pick<AttachmentCheck, 'run'>;
  /** Reads one batch of committed entries. */
  read(first: Entry, limit?: ReadLimit): Promise<readonly StoredEntry[]>;
  /** Reads all committed entries from `first` on. */
  entries(first: Entry): AsyncGenerator<readonly StoredEntry[], void>;
  close(): Promise<void>;
}

export interface SourceOptions extends Pick<RecoverySource, 'is_temporary'> {
  /** Set if the caller verifies the contents of snapshot objects when it uses them. */
  readonly skips_objects?: boolean;
  /** Set if the caller reports that a backup may lack entries, so that its intact part can be used. */
  readonly accepts_incomplete?: boolean;
}

/** Reads and verifies a directory's snapshots and journal. Rejects if its node is running. */
export async function readRecoverySource(
  directory: string,
  progress = NO_PROGRESS,
  { is_temporary = false, skips_objects = false, accepts_incomplete = false }: SourceOptions = {},
): Promise<RecoverySource> {
  const identity = await readIdentity(directory);
  // No node uses a backup, and it may be on a read-only file system.
  const lock = identity.is_backup ? undefined : await lockDirectory(directory);
  try {
    const members = membersOf(identity);
    const state = initialState(identity);
    const base = await readBase(disk, directory, members);
    const { snapshots, oldest, newest } = await readSnapshots(directory, base.first, skips_objects, progress);
    if (base.first > 0 && oldest !== undefined) restore(state, base.before, oldest.snapshot);
    const index = new EntryIndex();
    const summary = new JournalSummaryBuilder(base.before);
    const contents = { index, base, segments: new SegmentIndex(), summary };
    const attachments = new AttachmentCheck(directory, identity);
    const onRecord = (record: JournalRecord): void => {
      recover(state, record);
      attachments.add(record);
    };
    const onProgress = progress.of('checking the log');
    const { result } = await readRecords({
      storage: disk,
      directory,
      identity,
      ...contents,
      onRecord,
      onProgress,
    });
    const journal = await readEvidence(directory, identity.agents, result);
    if (identity.is_backup && !accepts_incomplete) requireEnd(directory, state);
    // A node also installs a snapshot that it received just before a crash.
    if (newest !== undefined && newest.snapshot.entry > state.learner.committed) {
      install(state, newest.snapshot);
      snapshots.splice(0, snapshots.length - 1);
    }
    const reader = new EntryReader(disk, directory, members, index, new Map());
    const read: RecoverySource['read'] = (first, limit = READ_BATCH) => {
      const left = state.learner.committed - first;
      return reader.readRange(first, { ...limit, entries: Math.min(limit.entries, left) });
    };
    return {
      directory,
      identity,
      is_temporary,
      state,
      journal,
      snapshots,
      attachments,
      read,
      entries: (first) => entries(read, first, state.learner.committed),
      close: async () => {
        await reader.close();
        await lock?.release();
      },
    };
  } catch (error) {
    await lock?.release();
    throw error;
  }
}

/** Returns the valid snapshots from `first` on. Rejects if the log needs one, and there is none. */
async function readSnapshots(
  directory: string,
  first: Entry,
  skips_objects: boolean,
  progress: ProgressSink,
): Promise<{ snapshots: string[]; oldest: Contents | undefined; newest: Contents | undefined }> {
  const snapshots: string[] = [];
  let oldest: Contents | undefined;
  let newest: Contents | undefined;
  const faults: string[] = [];
  const verified = new Set<string>();
  for (const name of await namesOfSnapshots(disk, directory, first)) {
    const contents = await (skips_objects
      ? readSnapshot(disk, directory, name)
      : verifySnapshot(directory, name, verified, progress.of('checking the snapshot')));
    if (typeof contents === 'string') {
      faults.push(`${name}: ${contents}`);
      continue;
    }
    snapshots.push(name);
    oldest ??= contents;
    newest = contents;
  }
  if (first > 0 && snapshots.length === 0) throw withoutSnapshot(directory, first, faults);
  return { snapshots, oldest, newest };
}

function initialState(identity: Identity): AgentState {
  const { agents, joined, cluster } = identity;
  return newAgent({
    ...DEFAULT_TIMES,
    ...(joined && { joined: joined.membership }),
    self: membersOf(identity).self,
    agents,
    cluster,
    has_app: false,
    first_read_index_request: 0,
  });
}

/** Returns a warning if the application could not start on a node that is rebuilt from this source alone. */
export function startWarning({ state, snapshots }: RecoverySource): string | undefined {
  const { active_version, first } = state.learner;
  const states = [first, ...snapshots.map(entryOfName)];
  if (active_version === undefined || states.some((one) => mayBegin(active_version, one))) return undefined;
  return missingSnapshotText(active_version);
}

async function* entries(
  read: RecoverySource['read'],
  first: Entry,
  end: Entry,
): AsyncGenerator<readonly StoredEntry[], void> {
  for (let next = first; next < end;) {
    const found = await read(next);
    if (found.length === 0) throw new JournalError('missing', `Entry ${next} is missing from the journal.`);
    yield found;
    next = (next + found.length) as Entry;
  }
}

/**
 * Reads a snapshot and its objects, or returns a string that describes the damage. `verified` collects the
 * names of intact objects, which are read only once.
 */
async function verifySnapshot(
  directory: string,
  name: string,
  verified: Set<string>,
  onProgress: OnProgress,
): Promise<Contents | string> {
  const contents = await readSnapshot(disk, directory, name);
  if (typeof contents === 'string' || contents.objects === undefined) return contents;
  const objects = (await readObjectList(disk, appPath(directory, name))) ?? [];
  const unread = objects.filter((object) => !verified.has(objectName(object)));
  const files = new ObjectDirectory(disk, objectsPath(directory));
  const total_bytes = bytesOf(unread);
  const faults: ObjectFault[] = [];
  for (let next = 0, done_bytes = 0; next < unread.length;) {
    onProgress(done_bytes, total_bytes);
    const first = next;
    const end_bytes = done_bytes + PROGRESS_BYTES;
    while (next < unread.length && done_bytes < end_bytes) done_bytes += unread[next++]?.size ?? 0;
    for (const found of await files.verify(unread.slice(first, next))) faults.push(found);
  }
  const [fault, ...more] = faults;
  if (fault !== undefined) {
    return fault.message + (more.length > 0 ? `, and ${more.length} more are unusable` : '');
  }
  for (const object of unread) verified.add(objectName(object));
  return contents;
}

/**
 * The journal's reader takes a damaged end for a torn write. Only the last record of a backup has a used
 * round.
 */
function requireEnd(directory: string, { proposer }: AgentState): void {
  if (proposer.used >= 0) return;
  const text =
    `The backup ${directory} is incomplete: the end of its log is missing or damaged. ` +
    'Use another backup, or "paxosd recover" for the earlier entries.';
  throw new JournalError('missing', text, directory);
}

function withoutSnapshot(directory: string, first: Entry, faults: readonly string[]): JournalError {
  const why = faults.length > 0 ? ` (${faults.join('; ')})` : '';
  const text =
    `The log in ${directory} starts at entry ${first}, ` +
    `but no valid snapshot covers the earlier entries${why}. Use another backup or data directory.`;
  return new JournalError('missing', text, directory);
}
