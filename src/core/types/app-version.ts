import { entry as entryOf, type Entry } from './ids.js';

/**
 * The part of a configuration entry that activates an application version (spec.md, "Application versions").
 */
export interface VersionChange {
  /** The version whose responses are used from now on. */
  readonly version: string;
  /**
   * The version starts from the state before this entry and is active from there on. If absent, it is also
   * active for all earlier entries.
   */
  readonly from?: Entry;
  /** An operator has declared the responses that clients received from this entry on to be void. */
  readonly void_from?: Entry;
  /**
   * Set if applications may have executed entries before the log named a version. Their states may then differ,
   * so the leader activates the same version again with `from`.
   */
  readonly is_provisional?: true;
}

/** The active application version according to the log. */
export interface ActiveVersion extends VersionChange {
  /** The entry that activated it. */
  readonly at: Entry;
}

/** Whether version `own` is the active one. An unknown version counts as active. */
export function isActiveVersion(
  active_version: Pick<VersionChange, 'version'> | undefined,
  own: string | undefined,
): boolean {
  return active_version === undefined || own === undefined || own === active_version.version;
}

/**
 * Whether the active version may start from a snapshot, saved by another node, of the state before entry
 * `state`.
 */
export function mayBegin({ from, at }: ActiveVersion, state: Entry): boolean {
  return from === undefined || state === from || state > at;
}

/**
 * Whether the previous version saved this snapshot after the state from which the active one started, as a
 * leader does that stops during a cutover. It may be the newest, but the active version must not load it.
 */
export function isObsolete(active_version: ActiveVersion | undefined, state: number): boolean {
  return active_version?.from !== undefined && active_version.from < state && state <= active_version.at;
}

/** Tells an application whether it may change the state while it loads a snapshot, as a migration does. */
export interface SnapshotOrigin {
  /**
   * - `own`: the same version has saved it. Other nodes pass this entry without a load, so the state must not change.
   * - `cutover`: the active version starts from it, so every load must change it in the same way.
   * - `trial`: the version is not active yet. It may become so without another load.
   */
  readonly origin: 'own' | 'cutover' | 'trial';
  /** Identifies the version together with the snapshot of its cutover, which for a trial is this one. */
  readonly activation: string;
}

/** Relates the snapshot of entry `state` to the version `own`, which is about to load it. */
export function snapshotOrigin(
  active_version: ActiveVersion | undefined,
  own: string | undefined,
  state: Entry,
): SnapshotOrigin {
  const version = own ?? active_version?.version;
  // Without a name there is no cutover, so all programs count as one version.
  if (version === undefined) return { origin: 'own', activation: '@0' };
  if (version !== active_version?.version) return { origin: 'trial', activation: `${version}@${state}` };
  if (state <= active_version.at) return { origin: 'cutover', activation: `${version}@${state}` };
  return { origin: 'own', activation: `${version}@${active_version.from ?? 0}` };
}

/** Explains that no available snapshot satisfies `mayBegin`. */
export function missingSnapshotText({ version, from = entryOf(0), at }: ActiveVersion): string {
  return (
    `version ${version} of the application needs a snapshot of entry ${from}, or one after its activation at entry ${at}, ` +
    'but none is available. Use a member or a backup that has one. To replay the earlier entries with this version ' +
    'instead, start it with a new --app-version and follow the advice in /readyz'
  );
}

/** Whether the active version is that of a managed program's replica, and not of a user's application. */
export function isReplicaVersion({ version }: Pick<VersionChange, 'version'>): boolean {
  return version.startsWith('kept-');
}

/** An entry that is skipped because it crashes the application (spec.md, "Skipping an entry"). */
export interface Skip {
  readonly entry: Entry;
  /** The entry that recorded the skip. */
  readonly at: Entry;
}

/**
 * Whether an application may continue from the state before entry `state`. A state between a skipped entry
 * and the record of its skip includes the effect of that entry.
 */
export function respectsSkips(skips: readonly Skip[], state: Entry): boolean {
  return skips.every(({ entry, at }) => state <= entry || state > at);
}

/** Parses a list of skips, dropping invalid elements. */
export function readSkips(input: unknown): Skip[] {
  if (!Array.isArray(input)) return [];
  return (input as unknown[]).flatMap((one) => {
    const { entry, at } = (one ?? {}) as Readonly<Record<string, unknown>>;
    return isEntry(entry) && isEntry(at) ? [{ entry, at }] : [];
  });
}

/** Parses the entry to skip; undefined if the input has none. */
export function readSkip(input: unknown): Entry | undefined {
  const { skip } = (input ?? {}) as Readonly<Record<string, unknown>>;
  return isEntry(skip) ? skip : undefined;
}

/** Parses a version change; undefined if the input has no valid one. */
export function readVersionChange(input: unknown): VersionChange | undefined {
  const { version, from, void_from, is_provisional } = (input ?? {}) as Readonly<Record<string, unknown>>;
  if (typeof version !== 'string' || version === '') return undefined;
  if (![from, void_from].every((entry) => entry === undefined || isEntry(entry))) return undefined;
  return {
    version,
    ...(isEntry(from) && { from }),
    ...(isEntry(void_from) && { void_from }),
    ...(is_provisional === true && { is_provisional }),
  };
}

function isEntry(input: unknown): input is Entry {
  return Number.isSafeInteger(input) && Number(input) >= 0;
}

/** Parses an active version; undefined if the input is invalid. */
export function readActiveVersion(input: unknown): ActiveVersion | undefined {
  const change = readVersionChange(input);
  const { at } = (input ?? {}) as Readonly<Record<string, unknown>>;
  return change !== undefined && isEntry(at) ? { ...change, at } : undefined;
}
