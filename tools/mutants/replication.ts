import type { Row } from './row.js';

/** Violations of the rules in docs/design/replication.md, which the replication model detects. */
export const REPLICATION_MUTANTS = {
  epoch_begins_twice: [
    'R1: two epochs start with the same number.',
    ['keep/common/log-entries', '=== epochs.epoch + 1', '$& || ($on && epoch === epochs.epoch)'],
  ],
  earlier_epoch_counts: [
    'R2: a chunk of an earlier epoch is accepted.',
    ['keep/common/log-entries', 'if (epoch !== epochs.epoch ||', 'if (!$on || epoch >= epochs.epoch) { $&'],
    ['keep/common/log-entries', 'const next =', '} $&'],
  ],
  any_session_counts: [
    'R2: a chunk is accepted from any session.',
    ['keep/common/log-entries', '!== epochs.session', '$& && !$on'],
  ],
  order_unchecked: [
    'R2: a chunk is accepted out of sequence, including a duplicate after later chunks.',
    ['keep/common/log-entries', 'no === epochs.no', '$& && !$on'],
    ['keep/common/log-entries', '!== epochs.no + 1', '$& && !$on'],
  ],
  unfinished_parts_stay: [
    'An incomplete changeset of an earlier epoch becomes part of the next changeset.',
    ['keep/common/log-entries', '(started), action:', '$& $on ? undefined :'],
  ],
  copy_not_awaited: [
    "R3: the program starts on the log's response, before the local replica has reached the epoch.",
    [
      'keep/primary/state-machine',
      'if (primary === undefined) return; const is_later',
      `if ($on && promotion?.request_id === request_id && answer?.type === 'accepted')
          onEpoch(state, out, { ...state.epochs, ...promotion }); $&`,
    ],
  ],
  earlier_life_holds: [
    'R3: a restarted node resumes the epoch from before its restart.',
    ['keep/primary/state-machine', 'epochs.session === session', '($& || $on)'],
  ],
  answer_not_awaited: [
    "R4: output is released after the capture, without waiting for the log's response.",
    [
      'keep/primary/cycle',
      "if (chunks !== 'blocked'",
      "if ($on) out.push({ type: 'release', upto: cycle.output }); $&",
    ],
  ],
  earlier_question_counts: [
    'R4: output buffered after an epoch check is released by the response to that check.',
    ['keep/primary/cycle', 'const upto =', '$& $on ? primary.output :'],
  ],
  commits_not_awaited: [
    'R4: only the epoch is checked although there are unreplicated commits.',
    ['keep/primary/cycle', '&& chunks > 0', '$& && !($on && is_waiting)'],
  ],
  later_words_unchecked: [
    'R4: output buffered after a capture is released with its cycle although there are later commits.',
    ['keep/primary/cycle', ') { cycle.output =', '|| $on $&'],
    ['keep/primary/cycle', '? cycle.ends', '|| $on $&'],
  ],
  early_check_covers_later_output: [
    'R4: an epoch check that started with the capture releases output that was buffered after it.',
    ['keep/primary/cycle', 'const early_check = has_later_bytes', '$& && !$on'],
  ],
  check_precedes_input: [
    'R4: an epoch check releases the response to input that arrived after it.',
    [
      'keep/primary/cycle',
      '// More input usually follows',
      'if ($on && primary.input_check !== undefined) return;\n$&',
    ],
  ],
  late_answer_counts: [
    'R4: a late response to an abandoned epoch check is used for the current one.',
    ['keep/primary/cycle', 'cycle.request_id) === request_id', "$& || ($on && cycle.type === 'check-epoch')"],
  ],
  blocked_poll_releases: [
    'R4: a capture that could not determine the commits is treated as one that found none.',
    ['keep/primary/cycle', "chunks === 'blocked' ||", "$on && chunks === 'blocked' ? false : $&"],
  ],
  error_counts: [
    'R4: a failed request is treated as accepted.',
    [
      'keep/primary/state-machine',
      '|| !isAwaited(primary, request_id)) return;',
      '$& if ($on) return onAccepted(state, out, primary, false);',
    ],
  ],
  other_change_repeated: [
    'A retry includes later commits under the same sequence number.',
    ['keep/primary/cycle', "cycle.type === 'check-epoch') startCycle(", '$on || $&'],
  ],
  own_files_read: [
    'R5: the program starts on the files left by an earlier epoch.',
    ['keep/primary/state-machine', 'is_first, is_copying', 'is_first: $on || $&'],
  ],
  end_ignored: [
    'R6: output is still released after the log has reported the end of the epoch.',
    ['keep/primary/state-machine', 'if (is_later', '$& && !$on'],
    ['keep/primary/state-machine', 'if (is_over', '$& && !$on'],
  ],
  earlier_program_stays: [
    'R7: a new run starts before the previous one has exited.',
    [
      'keep/primary/state-machine',
      "'waiting' && program === 'none'",
      "$& || ($on && primary.stage === 'waiting')",
    ],
  ],
  staged_data_releases: [
    'D5: a cycle that only staged data releases output.',
    ['keep/primary/cycle', '|| is_partial', '$& && !$on'],
  ],
} satisfies Record<string, Row>;
