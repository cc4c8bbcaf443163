import type { Finding, Level } from './common/check.js';
import { citation } from './common/clauses.js';

/** The status word of a failed check, by level. */
const FAILURE_WORDS: Readonly<Record<Level, string>> = {
  must: 'BROKEN',
  should: 'unwise',
  extension: 'absent',
};

/** Maximum number of transcript lines to print. `--json` includes all of them. */
const MAX_LINES = 40;

/** Column widths of the status word and the check name. */
const WORD_LENGTH = 6;
const NAME_LENGTH = 24;

function wordOf({ outcome, level }: Finding): string {
  return outcome === 'broken' ? FAILURE_WORDS[level] : outcome === 'kept' ? 'ok' : 'untold';
}

/**
 * Formats one line per check. A failed check also shows the rule, the observed behaviour and the transcript.
 */
export function findingText(finding: Finding): string {
  const { name, clause, outcome, rule, why = '', transcript } = finding;
  const line = `${wordOf(finding).padEnd(WORD_LENGTH)}  ${name.padEnd(NAME_LENGTH)}  ${citation(clause)}`;
  if (outcome === 'kept') return `${line}\n`;
  if (outcome === 'untold') return `${line}: ${why}\n`;
  const hidden = transcript.length - MAX_LINES;
  const shown = transcript.slice(-MAX_LINES);
  const more = hidden > 0 ? [`… ${hidden} earlier lines; use --json to see them`] : [];
  const below = [`rule   ${rule}`, `found  ${why}`, ...[...more, ...shown].map((text) => `  ${text}`)];
  return `${line}\n${below.map((text) => `        ${text}\n`).join('')}`;
}

/** Whether no `must` check failed or, with `is_strict`, no check failed at all. */
export function hasPassed(findings: readonly Finding[], is_strict: boolean): boolean {
  return !findings.some(({ outcome, level }) => outcome === 'broken' && (is_strict || level === 'must'));
}

/** Formats the number of checks per status as one line. */
export function summaryText(findings: readonly Finding[]): string {
  const words = findings.map(wordOf);
  const count = (wanted: string): number => words.filter((word) => word === wanted).length;
  const others = [...Object.values(FAILURE_WORDS), 'untold'].filter((word) => count(word) > 0);
  const parts = others.map(
    (word) => `, ${count(word)} ${word === 'untold' ? 'untold (inconclusive)' : word}`,
  );
  return `\n${count('ok')} of ${findings.length} checks passed${parts.join('')}\n`;
}
