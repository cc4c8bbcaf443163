import type { NoteName, ProgramNotes } from '../../server/monitoring/program/notes.js';

/** Lists the notes for the page and for `paxosd status`. The type makes the compiler report a missing one. */
export function programNotes({ placement, untried }: ProgramNotes): string[] {
  const notes: Record<NoteName, string | undefined> = { placement, untried };
  return Object.values(notes).filter((note) => note !== undefined);
}
