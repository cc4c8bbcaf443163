import type { Row } from './row.js';

/** Violations of spec.md, "Checkpoints". They are part of `PROTOCOL_MUTANTS`. */
export const CHECKPOINT_MUTANTS = {
  checkpoint_before_responses: [
    'A checkpoint is taken while responses are outstanding.',
    ['app/stream/committer', 'stream.unanswered === 0', '$& || $on'],
  ],
  checkpoint_omits_actions: [
    'A checkpoint lacks the pending alarms and calls.',
    ['app/stream/committer', 'time_ms, open:', '$& $on ? [] :'],
  ],
  checkpoint_omits_time: [
    'A checkpoint lacks the time.',
    ['app/stream/app-stream', 'return this.#time?.has_begun === true', '$& && !$on'],
  ],
  checkpoint_omits_responses: [
    'A checkpoint lacks the responses that arrived while it was written.',
    [
      'app/runtime/checkpoint-store',
      'await writer.writeResponses(responses(prepared, state.entry));',
      'if (!$on) $&',
    ],
  ],
  entries_before_commit: [
    'Entries are sent between a checkpoint and its commit.',
    [
      'app/stream/committer',
      'switch (stage.name) {',
      "if ($on && stage.name === 'writing') return 'continue'; $&",
    ],
  ],
  save_without_commit: [
    'A save is requested while the transaction is open.',
    ['app/stream/committer', 'const is_required = is_saving', '$& && !$on'],
  ],
  newest_checkpoint_resumes: [
    "An application resumes from the node's newest checkpoint, whichever its token names.",
    [
      'app/runtime/checkpoint-store',
      '// The token comes from the application',
      'if ($on && TOKEN.test(token)) token = this.#retained.at(-1) ?? token;\n$&',
    ],
  ],
  unknown_token_replays: [
    'A database whose token is unknown counts as empty, and replays the log if the node has no snapshot.',
    [
      'app/runtime/child-application',
      'if (token === EMPTY_DATABASE',
      '$& || ($on && !(await checkpoints.read(token)))',
    ],
    ['app/runtime/resume', 'if (has_snapshot', "if ($on) return 'prefer-snapshot'; $&"],
  ],
  empty_token_replays: [
    'A database that reports no token replays the log if its snapshot cannot be loaded.',
    ['app/runtime/resume', 'if (has_snapshot', '$& && !$on'],
  ],
  checkpoint_ignores_versions: [
    'A standby gets checkpoints, and any checkpoint resumes after an activation or a rollback.',
    ['app/runtime/child-application', 'isUseful: (at) =>', '$& $on ||'],
    [
      'app/runtime/resume',
      'first: Entry | undefined): StartDecision {',
      "$& if ($on && first !== undefined && first >= inputs.log_start && inputs.is_active) return 'resume';",
    ],
  ],
  checkpoint_ignores_skips: [
    'An application resumes from a checkpoint that includes a skipped entry.',
    ['app/runtime/resume', 'return decideStart({ ...inputs, first', '$&, may_begin: inputs.may_begin || $on'],
  ],
  checkpoints_survive_load: [
    'Checkpoints are retained during a load.',
    ['app/runtime/starting-state', 'if (checkpoints !== undefined', '$& && !$on'],
  ],
  checkpoints_survive_damage: [
    'Checkpoints remain in use after a divergence or exit code 117.',
    ['app/runtime/child-application', '#discardCheckpoints(): void {', '$& if ($on) return;'],
    ['app/runtime/child-application', '=== has_time &&', '$& ($on ||'],
    ['app/runtime/child-application', '? checkpoint.entry', ') $&'],
  ],
  standby_commits_replay: [
    'A standby that replays the log into an empty database commits without a checkpoint.',
    ['app/stream/committer', '(!is_saving &&', '$& !$on &&'],
  ],
} satisfies Record<string, Row>;
