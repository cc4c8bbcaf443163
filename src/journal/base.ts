import { formatAddress, indexOfName, nameOf, readAddress } from '../core/types/address.js';
import { JournalSummaryBuilder } from '../core/types/journal-summary.js';
import { entry as entryOf, round, type Entry } from '../core/types/ids.js';
import type { JournalSummary } from '../core/types/record.js';
import { lineOf, textOfLine, type Members } from './format.js';
import { JournalError, RESTORE_ADVICE } from './journal-error.js';
import type { SegmentInfo } from './segment-index.js';
import { basePath, journalPath } from './segment.js';
import { readSmallFile, type Storage } from './storage.js';

/** Where a compacted journal starts, with the summary of the removed records (spec.md, "Compaction"). */
export interface Base extends SegmentInfo {
  /** The first entry that the journal can provide, from `segment` or a later one. */
  readonly first: Entry;
}

/** The base of a journal that was never compacted. */
export const UNCOMPACTED: Base = {
  segment: 1,
  group: 1,
  first: entryOf(0),
  before: new JournalSummaryBuilder(),
};

const MAX_BASE_BYTES = 4096;
const WORD = 'base ';

export async function readBase(storage: Storage, directory: string, members: Members): Promise<Base> {
  const path = basePath(directory);
  const text = await readSmallFile(storage, path, MAX_BASE_BYTES);
  if (text === undefined) return UNCOMPACTED;
  const line = textOfLine(Buffer.from(text, 'latin1'));
  const base = line?.startsWith(WORD) === true ? parse(line.slice(WORD.length), members) : undefined;
  if (base !== undefined) return base;
  throw new JournalError('corrupt', `${path} is damaged. ${RESTORE_ADVICE}`, path);
}

/** Replaces the base file atomically and durably. */
export async function writeBase(
  storage: Storage,
  directory: string,
  members: Members,
  base: Base,
): Promise<void> {
  const { segment, group, first, before } = base;
  const { used, promised, fence, length, committed } = before;
  const owner = promised.owner === undefined ? undefined : nameOf(members.agents, promised.owner);
  const text = JSON.stringify({
    segment,
    group,
    first,
    used,
    promised: promised.round,
    owner: owner && formatAddress(owner),
    fence: fence === 0 ? undefined : fence,
    length,
    committed,
  });
  await storage.replace(basePath(directory), lineOf(WORD + text).toString('latin1'));
  await storage.syncDirectory(journalPath(directory));
}

function parse(text: string, { agents }: Members): Base | undefined {
  const input = JSON.parse(text) as Readonly<Record<string, unknown>>;
  const number = (name: string): number => {
    const value = input[name];
    return typeof value === 'number' && Number.isSafeInteger(value) ? value : NaN;
  };
  const name = readAddress(input['owner']);
  const owner = name && indexOfName(agents, name);
  const before: JournalSummary = {
    used: round(number('used')),
    promised: { round: round(number('promised')), owner },
    fence: input['fence'] === undefined ? 0 : number('fence'),
    length: number('length'),
    committed: entryOf(number('committed')),
  };
  const base = {
    segment: number('segment'),
    group: number('group'),
    first: entryOf(number('first')),
    before,
  };
  const all = [base.segment, base.group, base.first, before.used, before.promised.round, before.length];
  return [...all, before.fence, before.committed].some(Number.isNaN) ? undefined : base;
}
