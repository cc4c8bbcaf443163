import { basename } from 'node:path';
import { formatAddress, nameOf, type Address } from '../core/types/address.js';
import type { VersionChange } from '../core/types/app-version.js';
import { configurationOf, type ConfigurationEntry } from '../core/types/configuration.js';
import { isNoOp, type Decree } from '../core/types/decree.js';
import { EntrySet } from '../core/collections/entry-set.js';
import type { AgentIndex, Round } from '../core/types/ids.js';
import { roundOfBegins } from '../core/types/pending-action.js';
import { systemEntryOf, type SystemEntry } from '../core/types/system-entry.js';
import type { JournalRecord } from '../core/types/record.js';
import { textOf } from '../core/types/value.js';
import { readBase, type Base } from './base.js';
import { GROUP_HEADER_BYTES, type Members } from './format.js';
import { membersOf, readIdentity, stampOf } from './identity.js';
import { corruption, JournalError } from './journal-error.js';
import { parseRecord } from './record-reader.js';
import { scanJournal, type ScannedGroup, type ScanResult } from './scan.js';
import { disk, type Storage } from './storage.js';

/** The result of `printJournal`. */
export interface Verification {
  /** Whether a node would start from this journal. */
  readonly ok: boolean;
  readonly segments: number;
  readonly groups: number;
  readonly records: number;
  /** Number of distinct entries with an `accepted` or `learnt` record. */
  readonly entries: number;
  /** The current promise; undefined before the first. */
  readonly promised: { readonly round: Round; readonly owner: Address } | undefined;
  /** The commit index. */
  readonly committed: number;
  /** An incomplete, unacknowledged write at the end: torn by a crash, or in progress on a running node. */
  readonly torn: Fault | undefined;
  /** Damage that prevents a node from starting. */
  readonly damage: Fault | undefined;
}

export interface Fault {
  readonly file: string | undefined;
  /** In bytes. */
  readonly offset: number | undefined;
  readonly text: string;
}

/**
 * Yields the journal of `directory` as readable text: one line per group and per record with its file offset,
 * then a summary. It modifies nothing and takes no lock, so it works while the node runs. Rejects if the
 * identity cannot be read. Later damage ends the listing and is reported.
 */
export async function* printJournal(
  directory: string,
  storage: Storage = disk,
  onRecord: (record: JournalRecord) => void = () => undefined,
): AsyncGenerator<string, Verification> {
  const identity = await readIdentity(directory, storage);
  yield `journal of ${formatAddress(identity.self)} in ${directory}`;
  const members = membersOf(identity);
  let base = await readBase(storage, directory, members);
  if (base.first > 0) yield describeBase(base);
  const tally = new Tally(members, base, onRecord);
  let groups = scanJournal(storage, directory, stampOf(identity), base);
  let result: ScanResult | undefined;
  let damage: Fault | undefined;
  while (!result && !damage) {
    try {
      const next = await groups.next();
      if (next.done) result = next.value;
      else yield* tally.lines(next.value);
    } catch (error) {
      if (!(error instanceof JournalError)) throw error;
      const now = error.code === 'missing' ? await readBase(storage, directory, members) : base;
      if (now.segment === base.segment) {
        damage = { file: error.file, offset: error.offset, text: error.message };
        continue;
      }
      // The running node has compacted the next segment meanwhile.
      base = now;
      yield describeBase(base);
      groups = scanJournal(storage, directory, stampOf(identity), base);
    }
  }
  const verification = tally.verification(result?.torn && faultOf(result.torn), damage);
  yield* summarise(verification);
  return verification;
}

function describeBase({ first }: Base): string {
  return `entries below ${first} are compacted into a snapshot`;
}

function faultOf({ file, offset, reason }: { file: string; offset: number; reason: string }): Fault {
  return { file, offset, text: reason };
}

/** Formats groups and accumulates the totals. */
class Tally {
  private segment = 0;
  private segments = 0;
  private groups = 0;
  private records = 0;
  private committed = 0;
  private promised: { readonly round: Round; readonly owner: Address } | undefined;
  private readonly entries = new EntrySet();

  constructor(
    private readonly members: Members,
    { before }: Base,
    private readonly onRecord: (record: JournalRecord) => void,
  ) {
    const { round, owner } = before.promised;
    if (owner !== undefined) this.promised = { round, owner: this.address(owner) };
    this.committed = before.committed;
  }

  *lines(group: ScannedGroup): Generator<string> {
    if (group.segment !== this.segment) {
      this.segments++;
      yield group.file;
    }
    this.segment = group.segment;
    this.groups++;
    const torn = group.torn ? ', followed by a torn write' : '';
    yield `${place(group.offset)} group ${group.sequence}: ${group.lines.length} records${torn}`;
    const body = group.offset + GROUP_HEADER_BYTES;
    for (const { start, text } of group.lines) {
      const parsed = parseRecord(text, this.members);
      if (!parsed.ok) throw corruption(group.file, body + start, parsed.reason);
      const { record } = parsed;
      this.count(record);
      this.onRecord(record);
      const source = text.slice(record.verdict.length + 1);
      yield escapeControls(
        `${place(body + start)}   ${record.verdict.padEnd(9)} ${this.describe(record)}  ${source}`,
      );
    }
  }

  private count(record: JournalRecord): void {
    this.records++;
    switch (record.verdict) {
      case 'used':
        break;
      case 'promised':
        this.promised = { round: record.round, owner: this.address(record.owner) };
        break;
      case 'accepted':
        this.promised = { round: record.round, owner: this.address(record.owner) };
        this.entries.add(record.entry);
        break;
      case 'learnt':
        this.entries.add(record.entry);
        break;
      case 'committed':
        this.committed = record.committed;
        break;
    }
  }

  private describe(record: JournalRecord): string {
    switch (record.verdict) {
      case 'used':
        return `round ${record.round} is used, for entries from ${record.entry} on`;
      case 'promised':
        return `round ${record.round} to ${this.name(record.owner)}, requested from entry ${record.entry} on`;
      case 'accepted': {
        const { entry, round, owner, decree } = record;
        return `entry ${entry} at round ${round} from ${this.name(owner)}: ${describeDecree(decree)}`;
      }
      case 'learnt':
        return `entry ${record.entry} from ${this.name(record.peer)}: ${describeDecree(record.decree)}`;
      case 'committed':
        return `every entry below ${record.committed} is chosen`;
    }
  }

  /** The agent's identifier in messages and records. */
  private address(agent: AgentIndex): Address {
    return nameOf(this.members.agents, agent);
  }

  private name(agent: AgentIndex): string {
    return formatAddress(this.address(agent));
  }

  verification(torn: Fault | undefined, damage: Fault | undefined): Verification {
    const { segments, groups, records, promised, committed } = this;
    const entries = this.entries.size;
    return { ok: !damage, segments, groups, records, entries, promised, committed, torn, damage };
  }
}

function* summarise(found: Verification): Generator<string> {
  const { segments, groups, records, entries, promised, committed, torn, damage } = found;
  const promise = promised ? `round ${promised.round} to ${formatAddress(promised.owner)}` : 'none';
  yield `${segments} segments, ${groups} groups, ${records} records, ${entries} entries`;
  yield `promised: ${promise}; chosen: every entry below ${committed}`;
  if (torn) {
    const where = `${basename(torn.file ?? '')}, offset ${String(torn.offset)}`;
    yield `unfinished: ${where}: ${torn.text}. The write was torn by a crash or is still in progress; it was never acknowledged.`;
  }
  yield damage ? `DAMAGED: ${escapeControls(damage.text)}` : 'whole: all checksums are valid';
}

/** Width of an offset: segments of up to 9,999,999,999 bytes line up. */
const OFFSET_DIGITS = 10;

function place(offset: number): string {
  return String(offset).padStart(OFFSET_DIGITS);
}

/** Characters of a value shown in a description. The message after it contains the full value. */
const VALUE_PREVIEW_LENGTH = 40;

export function describeDecree(decree: Decree): string {
  if (isNoOp(decree)) return 'no-op';
  const configuration = configurationOf(decree);
  if (configuration !== undefined) return describeConfiguration(configuration);
  const own = systemEntryOf(decree);
  if (own !== undefined) return describeSystemEntry(own);
  const { id, no } = decree;
  const value = textOf(decree.value);
  const cut = value.length > VALUE_PREVIEW_LENGTH ? '…' : '';
  return `request ${no} of session ${id}, ${JSON.stringify(value.slice(0, VALUE_PREVIEW_LENGTH))}${cut}`;
}

function describeSystemEntry({ time_ms, of, outcome, begins, calls_from }: SystemEntry): string {
  const since = calls_from === undefined ? '' : `, with no calls for entries below ${calls_from}`;
  const at = `the time is ${new Date(time_ms).toISOString()}${since}`;
  if (of === undefined) return at;
  const what =
    begins === undefined
      ? `ended as "${outcome}"`
      : `is about to be called in round ${roundOfBegins(begins)}`;
  return `${at}; ${of} ${outcome === undefined && begins === undefined ? 'is due' : what}`;
}

function describeConfiguration({ cluster, format, list, app, skip, tiebreaker }: ConfigurationEntry): string {
  const members = list?.members.map(({ id, address, role, leaving }) => {
    const plan = leaving === undefined ? role : `${role}, leaves`;
    return `${id} ${formatAddress(address)} ${plan}`;
  });
  const subject = members === undefined ? '' : `; its members are ${members.join('; ')}`;
  const version = app === undefined ? '' : `; ${describeVersion(app)}`;
  const without = skip === undefined ? '' : `; entry ${skip} is skipped`;
  const bucket = tiebreaker === undefined ? '' : `; its tiebreaker is ${tiebreaker.url}`;
  return `the cluster is ${cluster}, of format ${format}${subject}${version}${without}${bucket}`;
}

function describeVersion({ version, from, void_from }: VersionChange): string {
  const start = from === undefined ? '' : `, starting from the state at entry ${from}`;
  const end = void_from === undefined ? '' : `; responses from entry ${void_from} on are void`;
  return `version ${version} of the application is active${start}${end}`;
}

/**
 * Characters that a terminal may interpret: control characters, including those that JSON does not escape,
 * and bidirectional marks.
 */
// oxlint-disable-next-line no-control-regex
const CONTROL_CHARACTERS = /[\u0000-\u001f\u007f-\u009f\u200e\u200f\u2028-\u202e\u2066-\u2069]/g;

export function escapeControls(text: string): string {
  return text.replace(CONTROL_CHARACTERS, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`);
}
