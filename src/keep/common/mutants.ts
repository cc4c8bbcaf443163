/**
 * Switches that inject bugs into the replication rules, to prove that the model tests detect them
 * (docs/reference/mutants.md). Only tests enable them.
 */
export const mutants = {
  /** R1: two epochs start with the same number. */
  epoch_begins_twice: false,
  /** R2: a chunk of an earlier epoch is accepted. */
  earlier_epoch_counts: false,
  /** R2: a chunk is accepted from any session. */
  any_session_counts: false,
  /** R2: a chunk is accepted out of sequence, including a duplicate after later chunks. */
  order_unchecked: false,
  /** An incomplete changeset of an earlier epoch becomes part of the next changeset. */
  unfinished_parts_stay: false,
  /** R3: the program starts on the log's response, before the local replica has reached the epoch. */
  copy_not_awaited: false,
  /** R3: a restarted node resumes the epoch from before its restart. */
  earlier_life_holds: false,
  /** R4: output is released after the poll, without waiting for the log's response. */
  answer_not_awaited: false,
  /** R4: output buffered after an epoch check is released by the response to that check. */
  earlier_question_counts: false,
  /** R4: only the epoch is checked although there are unreplicated commits. */
  commits_not_awaited: false,
  /** R4: output buffered after a poll is released with its round although there are later commits. */
  later_words_unchecked: false,
  /** R4: a late response to an abandoned epoch check is used for the current one. */
  late_answer_counts: false,
  /** R4: a poll that could not determine the commits is treated as one that found none. */
  blocked_poll_releases: false,
  /** R4: a failed request is treated as accepted. */
  error_counts: false,
  /** A retry includes later commits under the same sequence number. */
  other_change_repeated: false,
  /** R5: the program starts on the files left by an earlier epoch. */
  own_files_read: false,
  /** R6: output is still released after the log has reported the end of the epoch. */
  end_ignored: false,
  /** R7: a new run starts before the previous one has exited. */
  earlier_program_stays: false,
  /** D5: a round that only staged data releases output. */
  staged_data_releases: false,
};

/** Likewise for the rules of docs/explanation/directory-replication.md, which tests on real files detect. */
export const directoryMutants = {
  /** D5: bytes that an earlier epoch staged remain in the store. */
  staged_bytes_stay: false,
  /** D2: a round counts as a cut although files changed while it was read. */
  cut_unvalidated: false,
  /** D4: lost events cause no rescan. */
  overflow_unnoticed: false,
  /** D3: a new directory is watched but not listed. */
  new_directory_unlisted: false,
  /** D12: files with a writable shared mapping are compared only after an event. */
  mappings_ignored: false,
  /** D7: checkpointed pages are taken from the frames that were seen, although some were missed. */
  missed_frames_unnoticed: false,
  /** D8: a file with an unchanged stamp is reused although the store has a later version. */
  rollback_by_stamp: false,
  /** A write to the store also changes the snapshot object that shares the file. */
  snapshot_object_overwritten: false,
};

export type Mutant = keyof typeof mutants;

export const MUTANTS = Object.keys(mutants) as readonly Mutant[];

/** Runs `act` with one mutant enabled. */
export function withMutant<T>(mutant: Mutant, act: () => T): T {
  mutants[mutant] = true;
  try {
    return act();
  } finally {
    mutants[mutant] = false;
  }
}
