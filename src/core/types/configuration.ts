import { readSkip, readVersionChange, type Skip, type VersionChange } from './app-version.js';
import { NO_REQUEST, type Decree } from './decree.js';
import { NO_CLIENT, requestNumber, type Entry } from './ids.js';
import { systemEntryOf } from './system-entry.js';
import { isId, readMembers, writeMember, type MemberList } from './membership.js';
import { fitsDatagram, textOf } from './value.js';

/**
 * What a cluster agrees on about itself, once all its members know how: an entry of the log that belongs to no session
 * (spec.md, "Configuration entries"). Members that don't know of it pass it over.
 */
export interface Configuration {
  /** The cluster's name: a cluster with another log has another name. */
  readonly cluster: string;
  /** The format of data directories that every member can read: from 2 on, the log may be compacted. */
  readonly format: number;
}

/** What one such entry says: nothing of the members or of the application, if they stay as they are. */
export interface ConfigurationEntry extends Configuration {
  /** The first one is number 1. One that isn't the next when it is folded counts for nothing. */
  readonly no: number;
  readonly list?: MemberList;
  readonly app?: VersionChange;
  /** This entry is to be passed over. */
  readonly skip?: Entry;
}

/** Of a cluster's name: no two are the same by chance. */
export const CLUSTER_NAME_BYTES = 16;

/** Whether that is one that was drawn when a cluster was rebuilt: in hexadecimal digits. */
export function isClusterName(input: unknown): input is string {
  return typeof input === 'string' && input.length === 2 * CLUSTER_NAME_BYTES && /^[0-9a-f]+$/.test(input);
}

/** What every release of paxosd can read. */
export const FIRST_FORMAT = 1;

/** The format that allows snapshots, large values, and members that come and go. */
export const FORMAT = 2;

/** The format that allows another version of the application to take over, entries to be passed over, and the time in the log. */
export const VERSIONS_FORMAT = 3;

export function decreeOfConfiguration({ no, list, skip, ...configuration }: ConfigurationEntry): Decree {
  const members = list && { next: list.next, members: list.members.map(writeMember) };
  const about = skip === undefined ? members : { app: { ...configuration.app, skip }, ...members };
  return { ...NO_REQUEST, no: requestNumber(no), value: JSON.stringify({ ...configuration, ...about }) };
}

/**
 * The format of a directory that holds this decree. A release that knows only earlier ones couldn't read a large value, or would go
 * on wrongly: by the members of before, or with the answers of a version of the application that doesn't decide any more.
 */
export function formatFor(decree: Decree): number {
  if (!fitsDatagram(decree.value)) return FORMAT;
  if (decree.id !== NO_CLIENT) return FIRST_FORMAT;
  if (systemEntryOf(decree) !== undefined) return VERSIONS_FORMAT;
  const input = configurationOf(decree);
  if (input?.app?.from !== undefined || input?.skip !== undefined) return VERSIONS_FORMAT;
  return input?.list === undefined ? FIRST_FORMAT : FORMAT;
}

/**
 * The format of a directory whose log begins behind a snapshot: releases that know only earlier formats don't know which
 * agents decide there.
 */
export function formatAfterSnapshot({ deciding, skips = [], time_ms }: AboutApplication): number {
  return deciding?.from === undefined && skips.length === 0 && time_ms === undefined
    ? FORMAT
    : VERSIONS_FORMAT;
}

/** What a snapshot says of it. */
interface AboutApplication {
  readonly deciding?: VersionChange | undefined;
  readonly skips?: readonly Skip[];
  readonly time_ms?: number | undefined;
}

/** What a decree says about the cluster; undefined for any other. */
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
    const configuration = { no: decree.no, cluster, format, ...about };
    if (members === undefined) return configuration;
    const read = readMembers(members);
    return isId(next) && read !== undefined ? { ...configuration, list: { next, members: read } } : undefined;
  } catch {
    return undefined;
  }
}
