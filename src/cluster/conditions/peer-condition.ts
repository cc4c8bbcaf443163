import { CONDITION_CODES, type Condition } from './condition.js';

/** Returns the greeting fields for the condition that makes this node ineligible for leadership, if any. */
export function ineligibleFields(ineligible: Condition | undefined): { unfit: string; unfit_code?: string } {
  if (ineligible === undefined) return { unfit: '' };
  const { code, text } = ineligible;
  return { unfit: text, unfit_code: code };
}

/** Parses a condition in a peer's greeting or status report. */
export function readCondition(text: string, code: unknown): Condition | undefined {
  if (code === undefined) return text === '' ? undefined : { code: 'unknown', text };
  return { code: CONDITION_CODES.find((known) => known === code) ?? 'unknown', text };
}
