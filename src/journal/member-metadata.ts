import { formatAddress, indexOfName, nameOf, readAddress, type Address } from '../core/types/address.js';
import type { AgentIndex } from '../core/types/ids.js';
import { checksumOf } from './identity.js';
import { JournalError } from './journal-error.js';
import { memberMetadataPath } from './segment.js';
import { disk, readSmallFile } from './storage.js';

/** What a node persists about another member (spec.md, "Greetings"). */
export interface MemberMetadata {
  /** The id of the member's journal. */
  readonly journal: string;
  /** The member's last known incarnation; empty if it is known only through other members. */
  readonly life: string;
  /** The number of groups that its journal had. */
  readonly reached: number;
}

export type MemberMetadataMap = ReadonlyMap<AgentIndex, MemberMetadata>;

/** The file is under 5 KB for 31 members. */
const MAX_BYTES = 64 * 1024;

/** Reads `members.json`. A missing file counts as empty; a damaged one is rejected. */
export async function readMemberMetadata(
  directory: string,
  agents: readonly Address[],
): Promise<Map<AgentIndex, MemberMetadata>> {
  const path = memberMetadataPath(directory);
  const notes = new Map<AgentIndex, MemberMetadata>();
  const text = await readSmallFile(disk, path, MAX_BYTES);
  if (text === undefined) return notes;
  for (const [name, note] of Object.entries(parse(text, path))) {
    const address = readAddress(name);
    const index = address && indexOfName(agents, address);
    if (index !== undefined && note !== undefined) notes.set(index, note);
  }
  return notes;
}

/** Replaces the file, which is durable when this resolves. */
export async function writeMemberMetadata(
  directory: string,
  agents: readonly Address[],
  notes: MemberMetadataMap,
): Promise<void> {
  const members = Object.fromEntries(
    [...notes].map(([index, note]) => [formatAddress(nameOf(agents, index)), note]),
  );
  const text = JSON.stringify({ checksum: checksumOf(members), members }, undefined, 2);
  await disk.replace(memberMetadataPath(directory), `${text}\n`);
  await disk.syncDirectory(directory);
}

function parse(text: string, path: string): Readonly<Record<string, MemberMetadata | undefined>> {
  try {
    const file = JSON.parse(text) as { checksum?: unknown; members?: Record<string, MemberMetadata> } | null;
    if (file?.members !== undefined && file.checksum === checksumOf(file.members)) return file.members;
  } catch {
    // Rejected below, like any other invalid content.
  }
  const what =
    `${path} is damaged: it is used to detect members whose disks were replaced. ` +
    'Restore it from a copy, or remove it if no disk of the cluster was replaced or restored.';
  throw new JournalError('corrupt', what, path);
}
