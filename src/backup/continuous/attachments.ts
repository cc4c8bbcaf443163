/**
 * Stores the attachments of a timeline's entries. Each is an object of its own, named by its entry, and is
 * uploaded before the segment that names it (spec.md, "Attachments").
 */
import { allowsAttachments, FIRST_FORMAT } from '../../core/types/configuration.js';
import type { ClusterDescription } from '../../server/backup/protocol.js';
import { attachmentOf, verifyAttachment } from '../../snapshots/attachments.js';
import { prefetch, type Archive } from './archive.js';
import { DamagedObject } from './envelope.js';
import { attachmentKey, type LoggedAttachment } from './layout.js';
import { decreeOfLine } from './segment.js';

/** Attachments in transfer at a time. Memory use is a small multiple of this many. */
export const ATTACHMENT_WINDOW = 3;

/** A longer line names no attachment, and is not parsed. */
const MAX_LINE_LENGTH = 1024;

/** Consecutive entries, with the description in their segment. */
export interface LoggedLines {
  readonly first: number;
  readonly lines: readonly string[];
  readonly cluster: ClusterDescription | undefined;
}

export function attachmentsIn({ first, lines, cluster }: LoggedLines): LoggedAttachment[] {
  const format = cluster?.log_format ?? FIRST_FORMAT;
  if (!allowsAttachments(format)) return [];
  return lines.flatMap((line, i) => {
    const name = line.length > MAX_LINE_LENGTH ? undefined : attachmentOf(decreeOfLine(line).value, format);
    return name === undefined ? [] : [{ entry: first + i, name }];
  });
}

/** Yields the verified contents of attachments in order. Rejects with a DamagedObject. */
export function getAttachments(
  archive: Archive,
  timeline: string,
  attachments: readonly LoggedAttachment[],
): AsyncGenerator<{ readonly name: string; readonly bytes: Buffer }, void> {
  return prefetch(attachments, ATTACHMENT_WINDOW, async ({ entry, name }) => {
    const key = attachmentKey(timeline, { entry, name });
    try {
      const bytes = await archive.get(key);
      if (!hasContents(name, bytes)) throw new DamagedObject(key, 'does not match its checksum in the log');
      return { name, bytes };
    } catch (error) {
      if (error instanceof DamagedObject) error.entry = entry;
      throw error;
    }
  });
}

/** Downloads attachments only to verify them. */
export async function checkAttachments(...args: Parameters<typeof getAttachments>): Promise<void> {
  const contents = getAttachments(...args);
  while ((await contents.next()).done !== true);
}

function hasContents(name: string, bytes: Buffer): boolean {
  try {
    verifyAttachment(name, bytes, name);
    return true;
  } catch {
    return false;
  }
}
