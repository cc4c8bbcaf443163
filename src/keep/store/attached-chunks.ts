/**
 * Encodes and decodes chunks that may be attachments. A chunk is normally base64 text inside a log entry. In
 * format 5, the body of a large chunk is a separate file, and the entry has only its name.
 *
 * Both forms decode to the same records in the same order. If an attachment cannot be written, the records
 * are encoded as text, so none is lost.
 */
import { isAttachmentName, readAttachmentSync, writeDraft } from '../../snapshots/attachments.js';
import {
  decodeBody,
  decodeRecords,
  encodeBody,
  encodedBytes,
  encodeRecords,
  type ChangeRecord,
} from './records.js';

/** Below this size, the additional flushes and the round trip of an attachment cost more than base64. */
const MIN_ATTACHED_BYTES = 128 * 1024;

/**
 * Format 5: encodes records as chunks of up to `max_bytes`. A large chunk is the name of a draft attachment
 * in `data_dir`, which contains its body (spec.md, "Attachments").
 */
export function* encodeAttached(
  records: readonly ChangeRecord[],
  data_dir: string,
  max_bytes: number,
): Generator<string> {
  let first = 0;
  let bytes = 0;
  for (const [i, record] of records.entries()) {
    const length = encodedBytes(record);
    if (bytes + length > max_bytes) {
      yield* encodeGroup(records.slice(first, i), bytes, data_dir);
      first = i;
      bytes = 0;
    }
    bytes += length;
  }
  yield* encodeGroup(records.slice(first), bytes, data_dir);
}

function encodeGroup(records: readonly ChangeRecord[], bytes: number, data_dir: string): Iterable<string> {
  if (bytes < MIN_ATTACHED_BYTES) return encodeRecords(records);
  const body = encodeBody(records);
  try {
    return [writeDraft(data_dir, body)];
  } catch {
    // The capture no longer has these records, so they must not be lost. The node reports a full disk.
    return encodeRecords(records);
  }
}

/**
 * Decodes a chunk of the log. A missing or damaged attachment causes a JournalError, not a ChangesetError:
 * the chunk is valid on other replicas, so this one must exit instead of rejecting it.
 */
export function decodeChunk(chunk: string, data_dir: string): ChangeRecord[] {
  return isAttachmentName(chunk) ? decodeBody(readAttachmentSync(data_dir, chunk)) : decodeRecords(chunk);
}
