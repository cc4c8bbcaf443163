import type { Row } from './row.js';

/** Violations of spec.md, "Audits". They are part of `PROTOCOL_MUTANTS`. */
export const AUDIT_MUTANTS = {
  idle_audits_only: [
    'Writes cause no audit.',
    ['app/audit/schedule', 'if (since_write_ms === undefined', '$& || $on'],
  ],
  unequal_bytes_differ: [
    'Files with unequal bytes count as different states.',
    ['app/audit/fingerprint-text', 'return EXACT_KINDS.includes(kind)', '$& || $on'],
  ],
  leader_is_always_right: [
    "The leader's state is verified whatever its followers have.",
    ['app/audit/verdict', 'const is_verified = support >= 2 && support > opposition', '$& || $on'],
  ],
  majority_is_always_right: [
    'Followers that agree outvote the leader without a rebuild.',
    ['app/audit/verdict', 'stage === undefined ? leader === undefined', '$& || $on'],
  ],
  challenge_is_ignored: [
    'A leader offers its state to followers that have reproduced another.',
    ['app/audit/repair-step', 'const challenge = leader.can_rebuild', '$& && !$on'],
    ['app/audit/repair-step', 'return openDoubts(contest).some(', 'if ($on) return false; $&'],
  ],
  repair_destroys_state: [
    'A state is replaced without being set aside.',
    ['app/audit/repair', 'const kind = has_led', '$& && !$on'],
  ],
  doubted_state_serves: [
    'An application in doubt serves clients, and is not rebuilt.',
    ['app/audit/repair', 'this.#condemned_run = this.parts.application.runs;', 'if ($on) return; $&'],
  ],
  different_draft_is_retained: [
    'A draft that differs becomes a verified snapshot.',
    ['app/audit/participant', "if (comparison === 'different'", '$& && !$on'],
    ['app/audit/audits', "const is_verified = comparison === 'equal' && verdict.is_verified", '$& || $on'],
  ],
  challenged_response_is_cached: [
    'A challenged leader sends a response that it has cached from the state that it has set aside.',
    ['app/audit/repair', 'application.uncacheResponses(', 'if (!$on) $&'],
    ['app/audit/audits', 'finding !== undefined || is_replaying', '$& && !$on'],
  ],
  standby_loads_adopted_state: [
    'A standby loads the snapshot that the active version has adopted, and is restarted for ever.',
    ['app/audit/repair', 'if (!runsActiveVersion(state)) return undefined;', 'if (!$on) $&'],
  ],
} satisfies Record<string, Row>;
