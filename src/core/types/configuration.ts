import { readSkip, readVersionChange, type Skip, type VersionChange } from './app-version.js';
import { NO_REQUEST, type Decree } from './decree.js';
import { NO_CLIENT, requestNumber, type Entry } from './ids.js';
import { systemEntryOf } from './system-entry.js';
import { isId, readMembers, writeMember, type ConfiguredMembers, type Membership } from './membership.js';
import { fitsDatagram, textOf } from './value.js';
import { readTiebreaker, type Tiebreaker } from './tiebreaker.js';

/**
 * The cluster's name and format, logged once all members support configuration entries (spec.md,
 * "Configuration entries"). Such an entry belongs to no session, and members that do not support it ignore
 * it.
 */
export interface Configuration {
  /** The cluster's name. Clusters with different logs have different names. */
  readonly cluster: string;
  /** The data directory format that every member can read. From 2 on, the log may be compacted. */
  readonly format: number;
}

/**
 * One configuration entry. `list` and `app` are absent if the members and the application version are
 * unchanged.
 */
export interface ConfigurationEntry extends Configuration {
  /**
   * Sequence number, starting at 1. An entry that is not the next in sequence when it is applied is ignored.
   */
  readonly no: number;
  readonly list?: ConfiguredMembers;
  readonly app?: VersionChange;
  /** An entry to skip. */
  readonly skip?: Entry;
  /** Names the tiebreaker, and arms it if there are two voters. */
  readonly tiebreaker?: Tiebreaker;
}

/** Random bytes in a cluster name, enough to rule out collisions. */
export const CLUSTER_NAME_BYTES = 16;

/** Whether the input is the hexadecimal name generated when a cluster is rebuilt. */
export function isClusterName(input: unknown): input is string {
  return typeof input === 'string' && input.length === 2 * CLUSTER_NAME_BYTES && /^[0-9a-f]+$/.test(input);
}

/** The format that every release can read. */
export const FIRST_FORMAT = 1;

/** The format that adds snapshots, large values and membership changes. */
export const FORMAT = 2;

/** The format that adds application version changes, skipped entries and time entries. */
export const VERSIONS_FORMAT = 3;

/** The format that adds the tiebreaker and replicated directories. */
export const DIRECTORY_FORMAT = 4;

/** The format that adds attachments, and WAL frames as differences. */
export const ATTACHMENTS_FORMAT = 5;

/** The format that adds the owners of replicated files. */
export const OWNERS_FORMAT = 6;

/** The format that adds keyed requests. The log of a `--keep` cluster never reaches it. */
export const KEYS_FORMAT = 7;

export const NEWEST_FORMAT = KEYS_FORMAT;

/**
 * Whether the values of a log in this format may name attachments. The log of an application skips these
 * formats, and any of its values may look like such a name.
 */
export function allowsAttachments(format: number): boolean {
  return format === ATTACHMENTS_FORMAT || format === OWNERS_FORMAT;
}

export function decreeOfConfiguration({ no, list, skip, ...configuration }: ConfigurationEntry): Decree {
  const members = list && { next: list.next, members: list.members.map(writeMember) };
  const about = skip === undefined ? members : { app: { ...configuration.app, skip }, ...members };
  return { ...NO_REQUEST, no: requestNumber(no), value: JSON.stringify({ ...configuration, ...about }) };
}

/**
 * The data directory format required to store this decree. A release limited to earlier formats could not
 * read a large value, or would continue incorrectly with outdated members or an inactive application version.
 */
export function formatFor(decree: Decree): number {
  if (!fitsDatagram(decree.value)) return FORMAT;
  if (decree.id !== NO_CLIENT) return FIRST_FORMAT;
  if (systemEntryOf(decree) !== undefined) return VERSIONS_FORMAT;
  const input = configurationOf(decree);
  if (input !== undefined && input.format >= DIRECTORY_FORMAT) return Math.min(input.format, NEWEST_FORMAT);
  if (input?.tiebreaker !== undefined) return DIRECTORY_FORMAT;
  if (input?.app?.from !== undefined || input?.skip !== undefined) return VERSIONS_FORMAT;
  return input?.list === undefined ? FIRST_FORMAT : FORMAT;
}

/**
 * The data directory format required when the log starts after this snapshot. Releases limited to earlier
 * formats would not see the configuration that it contains.
 */
export function formatAfterSnapshot({
  active_version,
  skips = [],
  time_ms,
  membership,
  configuration,
}: SnapshotFeatures): number {
  if (configuration !== undefined && configuration.format >= DIRECTORY_FORMAT) {
    return Math.min(configuration.format, NEWEST_FORMAT);
  }
  if (membership?.tiebreaker !== undefined) return DIRECTORY_FORMAT;
  return active_version?.from === undefined && skips.length === 0 && time_ms === undefined
    ? FORMAT
    : VERSIONS_FORMAT;
}

/** The fields of a snapshot that determine its format. */
interface SnapshotFeatures {
  readonly configuration?: Configuration | undefined;
  readonly membership?: Membership;
  readonly active_version?: VersionChange | undefined;
  readonly skips?: readonly Skip[];
  readonly time_ms?: number | undefined;
}

/** Parses a configuration entry; undefined for any other decree. */
export function configurationOf(decree: Decree): ConfigurationEntry | undefined {
  if (decree.id !== NO_CLIENT || decree.noset || decree.no === 0) return undefined;
  try {
    const input = JSON.parse(textOf(decree.value)) as Readonly<Record<string, unknown>> | null;
    const { cluster, format, next, members, app } = input ?? {};
    if (typeof cluster !== 'string' || typeof format !== 'number') return undefined;
    const change = readVersionChange(app);
    const skip = readSkip(app);
    if (app !== undefined && change === undefined && skip === undefined) return undefined;
    const about = { ...(change && { app: change }), ...(skip !== undefined && { skip }) };
    const tiebreaker = readTiebreaker(input?.['tiebreaker']);
    const configuration = { no: decree.no, cluster, format, ...about, ...(tiebreaker && { tiebreaker }) };
    if (members === undefined) return configuration;
    const read = readMembers(members);
    return isId(next) && read !== undefined ? { ...configuration, list: { next, members: read } } : undefined;
  } catch {
    return undefined;
  }
}
