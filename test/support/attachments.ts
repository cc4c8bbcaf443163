import { linkSync, mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { attachmentsPath, DRAFT_SUFFIX, isAttachmentName } from '../../src/snapshots/attachments.js';

/**
 * The node's part for a chunk that names a draft in the data directory `from`: the attachment is in each
 * directory of `to` while `apply` runs, and no longer.
 */
export function withAttachment<T>(chunk: string, from: string, to: readonly string[], apply: () => T): T {
  if (!isAttachmentName(chunk)) return apply();
  const draft = join(attachmentsPath(from), chunk + DRAFT_SUFFIX);
  const paths = to.map((directory) => join(attachmentsPath(directory), chunk));
  for (const directory of to) mkdirSync(attachmentsPath(directory), { recursive: true });
  for (const path of paths) linkSync(draft, path);
  try {
    return apply();
  } finally {
    for (const path of [draft, ...paths]) rmSync(path);
  }
}
