/**
 * Finds the data directories that must not count towards a majority in `paxosd recover`.
 *
 * A majority has every acknowledged write only if each directory still has all the votes of its member. The
 * running nodes verify that in their greetings (cluster/members/greeting-rules.ts). These are the same checks,
 * on what the directories have recorded about each other.
 */
import { isSameJournal } from '../cluster/members/greeting-rules.js';
import { memberAt } from '../core/types/membership.js';
import type { RecoverySource } from './recovery-source.js';

/** Returns why `source` may lack votes of its member, or undefined. */
export function whyDoubted(source: RecoverySource, sources: readonly RecoverySource[]): string | undefined {
  const { self } = source.state.config;
  const { batches, is_truncated } = source.journal;
  if (is_truncated) return 'its journal ends in the middle of a write, as an incomplete copy does';
  for (const other of sources) {
    const note = other.journal.notes.get(self);
    const known = memberAt(other.state.learner.membership, self)?.journal || note?.journal || '';
    if (!isSameJournal(known, source.identity.journal)) {
      return `${other.directory} has recorded another journal for member ${self + 1}, so this is a new disk`;
    }
    if (
      note !== undefined &&
      isSameJournal(note.journal, source.identity.journal) &&
      batches < note.reached
    ) {
      return `${other.directory} has recorded a longer journal for member ${self + 1}, so this is an older copy`;
    }
  }
  return undefined;
}
