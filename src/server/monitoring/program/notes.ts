/**
 * A note is advice on a cluster with a managed program. Unlike a problem, it does not change the verdict and
 * raises no alert. Its key is a field of `kept` in `/cluster`, and the displays list them with `programNotes`.
 */
import type { MemberList } from '../../../cluster/members/member-list.js';
import type { SelfReport } from '../self-report.js';
import { placementNote } from './failover-problems.js';
import { untriedNote } from './program-problems.js';

interface NoteInputs {
  readonly list: MemberList;
  readonly reports: ReadonlyMap<number, SelfReport>;
  /** The ID of the primary; null if the program is not running. */
  readonly primary: number | null;
  readonly has_key: boolean;
}

const NOTES = {
  /** Another member would be a much faster primary. */
  placement: ({ list, reports, primary, has_key }) => placementNote(list, reports, primary, has_key),
  /** Names the voters that have not run the program, with the command to try it. */
  untried: ({ list, has_key }) => untriedNote(list, has_key),
} satisfies Record<string, (inputs: NoteInputs) => string | undefined>;

export type NoteName = keyof typeof NOTES;

/** The notes that apply. */
export type ProgramNotes = { readonly [Name in NoteName]?: string };

export function notesOf(inputs: NoteInputs): ProgramNotes {
  const notes = Object.entries(NOTES).map(([name, note]) => [name, note(inputs)] as const);
  return Object.fromEntries(notes.filter(([, text]) => text !== undefined));
}
