/**
 * Decides whether an application may resume from its own files (spec.md, "Resuming from own files").
 *
 * An application with a database requests the log from an entry, `first`, and normally resumes there. But the
 * database outlives the process. Another version may have changed it, or it may belong to another log, and
 * responses such as "ok" would not reveal that. The node therefore records who has used the files
 * (`FileTrust`), and replaces them with a snapshot unless that record proves that they match the log.
 *
 * An application that presents a token instead is subject to the same rules, at the entry of its checkpoint.
 */
import type { AgentState } from '../../core/state/state.js';
import type { ActiveVersion } from '../../core/types/app-version.js';
import { entry as entryOf, type Entry } from '../../core/types/ids.js';
import type { FileTrust } from '../../journal/application-metadata.js';

/** Whether a reachable member has a snapshot that this node could use; `unknown` until a leader has reported. */
export type SnapshotOffer = 'offered' | 'none' | 'unknown';

export interface StartInputs {
  /** The entry from which the application has requested the log. */
  readonly first: Entry;
  /** The state of the files before this process could change them. */
  readonly files: FileTrust;
  /** Whether the node or the application has found the files damaged. */
  readonly is_damaged: boolean;
  /** Whether the application is the active version. */
  readonly is_active: boolean;
  /** The result of `AppRole.mayBeginWith` for `first`. */
  readonly may_begin: boolean;
  readonly active_version: ActiveVersion | undefined;
  /** The first entry of the local log, and its commit index. */
  readonly log_start: Entry;
  readonly committed: Entry;
  /** False while no application of the cluster can have received an entry (`awaitsName`). */
  readonly is_named_or_exempt: boolean;
  readonly offer: SnapshotOffer;
  /** Whether the applications of other nodes may use the same files, one at a time. */
  readonly may_share_files: boolean;
  /** False for the replica of a managed program, which verifies its own files against the log. */
  readonly has_versions: boolean;
}

/**
 * - `resume`: the application continues at `first`.
 * - `prefer-snapshot`: it loads a snapshot if this node has one, and otherwise continues at `first`.
 * - `require-snapshot`: it loads a snapshot, and waits until this node has one.
 */
export type StartDecision = 'resume' | 'prefer-snapshot' | 'require-snapshot';

/** Decides how an application that can load snapshots starts. */
export function decideStart(inputs: StartInputs): StartDecision {
  const { first, files, is_damaged, is_active, may_begin, log_start, has_versions } = inputs;
  // `LogReaders` refuses such a request if there is no snapshot.
  if (first < log_start) return 'prefer-snapshot';
  const is_sound = may_begin && !is_damaged && !precedesActivation(inputs);
  if (first > 0 && files === 'trusted' && is_active && is_sound) return 'resume';
  if (!has_versions) return 'prefer-snapshot';
  if (!may_begin) return 'require-snapshot';
  const may_continue = first === 0 ? mayReplay(inputs) : is_sound && mayUseFiles(inputs);
  return may_continue ? 'prefer-snapshot' : 'require-snapshot';
}

/**
 * Decides how an application starts that reports an empty database. So may one that has used its files without
 * tokens before, so they count as foreign unless the cluster is new. `has_snapshot`: this node has one that
 * the application may load. Even if that keeps failing, it must not replay the log instead.
 */
export function decideEmptyStart(inputs: Omit<StartInputs, 'first'>, has_snapshot: boolean): StartDecision {
  if (has_snapshot) return 'require-snapshot';
  const files = inputs.files === 'unknown' ? 'unknown' : 'foreign';
  return decideStart({ ...inputs, files, first: entryOf(0) });
}

/**
 * Decides how an application starts whose token is not that of an empty database. `first` is the entry of the
 * token's checkpoint, or undefined if this node has none. Nothing is then known about the database, so only a
 * snapshot can replace it.
 */
export function decideResume(inputs: Omit<StartInputs, 'first'>, first: Entry | undefined): StartDecision {
  if (first === undefined || !isCheckpointCurrent(first, inputs)) return 'require-snapshot';
  return decideStart({ ...inputs, first }) === 'resume' ? 'resume' : 'require-snapshot';
}

/**
 * Whether the log continues from a checkpoint of this entry. An activation may have changed the responses to
 * earlier entries, which the checkpoint would restore.
 */
export function isCheckpointCurrent(
  entry: Entry,
  { log_start, active_version }: Pick<StartInputs, 'log_start' | 'active_version'>,
): boolean {
  return entry >= log_start && entry > (active_version?.at ?? 0);
}

/**
 * Whether the files may contain entries that the previous version executed after the state from which the
 * active one started. An application may request entries again that its files already contain, so even
 * `first` equal to `from` does not rule that out.
 */
function precedesActivation({ first, is_active, active_version }: StartInputs): boolean {
  return is_active && active_version?.from !== undefined && first <= active_version.at;
}

/**
 * Entry 0 is what an application without files requests, and that must be able to start in a cluster that has
 * no snapshot. But so does a small database that repeats all its responses, so any snapshot is safer.
 */
function mayReplay({ files, offer }: StartInputs): boolean {
  return files !== 'foreign' || offer === 'none';
}

/** Whether the files may replace a snapshot that this node lacks. */
function mayUseFiles(inputs: StartInputs): boolean {
  switch (inputs.files) {
    case 'trusted':
      // A standby, which starts from the state of the active version.
      return true;
    case 'unknown':
      // That leader has failed before its first snapshot was copied.
      return inputs.offer === 'none' && mayUseSharedFiles(inputs);
    case 'foreign':
      return false;
  }
}

/**
 * Whether an application that cannot load snapshots may continue at `first`. The files of another version are its
 * only state, so it is refused only those that may belong to another log (`is_unchecked`).
 */
export function mayResumeWithoutSave(
  inputs: Pick<StartInputs, 'first' | 'files' | 'committed' | 'is_named_or_exempt' | 'may_share_files'>,
  is_unchecked: boolean,
): boolean {
  return inputs.first === 0 || !is_unchecked || mayUseSharedFiles(inputs);
}

/**
 * Whether an earlier leader of this new cluster has written the files. It named the version only after its
 * application had found them empty (`has_unchecked_files`).
 */
function mayUseSharedFiles(inputs: Parameters<typeof mayResumeWithoutSave>[0]): boolean {
  const { files, first, committed, is_named_or_exempt, may_share_files } = inputs;
  return files === 'unknown' && may_share_files && is_named_or_exempt && first <= committed;
}

/**
 * The state of the files at the start of a node whose log is empty, so that they cannot contain any entry of
 * it. Undefined if the recorded state stays valid.
 */
export function filesAtStart({ config, learner, acceptor }: AgentState): FileTrust | undefined {
  if (config.has_versions !== true || learner.committed > 0 || acceptor.length > 0) return undefined;
  return config.joined === undefined ? 'unknown' : 'foreign';
}
