/** Describes why an application must not serve clients, for the other members and for the operator. */
import { suggesting, type Condition } from '../../cluster/conditions/condition.js';
import { entry as entryOf, type Entry } from '../../core/types/ids.js';
import type { Doubt } from '../../core/types/message.js';
import type { Finding } from '../../journal/application-metadata.js';
import type { Difference, Verdict } from '../runtime/divergence/response-check.js';
import { DAMAGED } from './fingerprint-text.js';

const STAGES: Readonly<Record<Verdict, Finding['stage']>> = {
  suspected: 'rebuilding',
  changed: 'reproduced',
  nondeterministic: 'unexplained',
};

export interface DoubtInputs {
  readonly finding: Finding | undefined;
  readonly difference: Difference | undefined;
  readonly verdict: Verdict | undefined;
  /** Whether that response counts against the leader. */
  readonly may_challenge: boolean;
  readonly concedes: boolean;
  /** See `RepairView`. */
  readonly is_as_adopted: boolean;
  /** Whether a further audit has found a difference. Until then, the leader's own rebuild may resolve it. */
  readonly differs_again: boolean;
}

/** A different response takes precedence over a finding, because only a rewrite of the log can resolve it. */
export function doubtOf(inputs: DoubtInputs): Doubt | undefined {
  const { finding, difference, verdict, concedes, is_as_adopted } = inputs;
  if (difference !== undefined && verdict !== undefined) {
    // A response that differs again after an adoption adds nothing, even if it is reproducible.
    const stage = finding?.stage === 'adopted' && verdict === 'changed' ? 'unexplained' : STAGES[verdict];
    return {
      stage,
      end: entryOf(difference.entry + 1),
      is_response: true,
      result: difference.digest.toString(16),
      reference: '',
      may_challenge: inputs.may_challenge,
      concedes,
      needs_state: stage !== 'rebuilding' && finding?.stage !== 'rebuilding',
    };
  }
  if (finding === undefined) return undefined;
  const { stage, entry: end, result, reference, may_challenge } = finding;
  const is_settled = stage === 'reproduced' ? inputs.differs_again : stage !== 'rebuilding';
  const needs_state = is_settled && !is_as_adopted;
  return { stage, end, is_response: false, result, reference, may_challenge, concedes, needs_state };
}

/** The entry that messages name, and that `paxosd rewrite` takes. */
export function entryOfDoubt({ end, is_response }: Doubt): Entry {
  return entryOf(is_response ? end - 1 : end);
}

/** `detail` is that of the finding, and `is_last_resort` is set on a leader to which no member can succeed. */
export function doubtCondition(doubt: Doubt, detail: string, is_last_resort: boolean): Condition {
  const code = 'app-diverged';
  const at = entryOfDoubt(doubt);
  const where = detail === '' || doubt.is_response ? '' : ` (${detail})`;
  const verb = doubt.result === DAMAGED ? 'is damaged' : 'diverges';
  const cause = `the application ${verb} at entry ${at}${where}`;
  if (doubt.stage === 'rebuilding') return { code, text: `${cause}; rebuilding its state` };
  if (!is_last_resort) return { code, text: cause };
  const text =
    `${cause}, and no reachable node has the state that clients saw. Start the node that led last. ` +
    'If the program or a dependency has changed, restore it, and give the change a new --app-version';
  return {
    code,
    ...suggesting(text, `rewrite ${at}`),
    brief: `${cause}, and no reachable node has the state that clients saw`,
  };
}
