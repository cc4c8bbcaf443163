/**
 * Deliberate mistakes in the rules of a kept program, one switch each, to prove that its model would see them (docs/reference/mutants.md). Only
 * tests turn them.
 */
export const mutants = {
  /** R1: an epoch begins though another one with its number has begun. */
  epoch_begins_twice: false,
  /** R2: a change of an earlier epoch counts. */
  earlier_epoch_counts: false,
  /** R2: a change counts whoever has sent it. */
  any_session_counts: false,
  /** R2: a change counts whatever its number is: also when it comes a second time, behind later ones. */
  order_unchecked: false,
  /** What an earlier epoch has left of an unfinished change becomes a part of the next change. */
  unfinished_parts_stay: false,
  /** R3: the program is started as soon as the log has answered, and not when this node's copy has got there. */
  copy_not_awaited: false,
  /** R3: a node that was started again goes on in the epoch of its earlier life. */
  earlier_life_holds: false,
  /** R4: what the program says leaves when its database was looked at, and not when the log has answered. */
  answer_not_awaited: false,
  /** R4: what came after a question leaves with the answer to it. */
  earlier_question_counts: false,
  /** R4: the log is only asked whether the epoch lasts, though there are commits that it doesn't have. */
  commits_not_awaited: false,
  /** R4: what is said after commits were looked for goes with those that were found, though there are later ones. */
  later_words_unchecked: false,
  /** R4: an answer that comes after its question was given up is taken for one to the present question. */
  late_answer_counts: false,
  /** R4: a poll that could not determine the commits is treated as one that found none. */
  blocked_poll_releases: false,
  /** R4: a request that has failed counts as answered. */
  error_counts: false,
  /** After an error a change is sent again with what was committed since, under the same number. */
  other_change_repeated: false,
  /** R5: the program begins with the files that an earlier epoch has left there. */
  own_files_read: false,
  /** R6: the program speaks on when the log has said that its epoch is over. */
  end_ignored: false,
  /** R7: the next program is started while the one before is still there. */
  earlier_program_stays: false,
};

export type Mutant = keyof typeof mutants;

export const MUTANTS = Object.keys(mutants) as readonly Mutant[];

/** Runs `act` with one deliberate mistake. */
export function withMutant<T>(mutant: Mutant, act: () => T): T {
  mutants[mutant] = true;
  try {
    return act();
  } finally {
    mutants[mutant] = false;
  }
}
