import { CONDITION_CODES, type Condition, type ConditionCode } from './condition.js';

/**
 * Releases up to 0.4.0 send no codes, and compare `unfit` with these texts. The texts are therefore part of
 * the protocol (spec.md, "Greetings").
 */
const INELIGIBLE_TEXTS: Partial<Record<ConditionCode, string>> = {
  stopping: 'it is stopping',
  'disk-full': 'its data volume is full',
};

/** Returns the greeting fields for the condition that makes this node ineligible for leadership, if any. */
export function ineligibleFields(ineligible: Condition | undefined): { unfit: string; unfit_code?: string } {
  if (ineligible === undefined) return { unfit: '' };
  const { code, text } = ineligible;
  return { unfit: INELIGIBLE_TEXTS[code] ?? text, unfit_code: code };
}

/** Parses a condition in a peer's greeting or status report. `code` is absent in releases up to 0.4.0. */
export function readCondition(text: string, code: unknown): Condition | undefined {
  if (code === undefined) return text === '' ? undefined : legacyCondition(text);
  return { code: CONDITION_CODES.find((known) => known === code) ?? 'unknown', text };
}

/** Recognizes the texts of releases up to 0.4.0. No other function derives a code from a text. */
function legacyCondition(text: string): Condition {
  const [, cause, command] = /^(.*?)(?:, or type)?: paxosd ((?:rewrite|skip) \d+)$/s.exec(text) ?? [];
  const code =
    CONDITION_CODES.find((known) => INELIGIBLE_TEXTS[known] === text) ??
    (text.startsWith('the program is not running') ? 'program-stopped' : 'unknown');
  return {
    code,
    text,
    ...(cause !== undefined && command !== undefined && { suggestion: { text: cause, command } }),
  };
}
