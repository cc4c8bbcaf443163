/**
 * Marks the problems that only repeat the cause of another one. They keep their codes in JSON and in the
 * metrics, so that alerts still fire, but an operator sees one problem for each cause.
 */
import type { Problem } from './problem.js';

/** For each symptom, the problems that explain it, the most specific first. */
const EXPLANATIONS: Readonly<Record<string, readonly string[]>> = {
  'service-slow': ['program-stopped', 'quorum-disk-full', 'link-broken', 'member-slow'],
  'disk-slow': ['member-slow', 'service-slow'],
  'disk-space': ['quorum-disk-full'],
};

export function markSymptoms(problems: readonly Problem[]): Problem[] {
  const codes = new Set(problems.map(({ code }) => code));
  return problems.map((problem) => {
    const explained_by = EXPLANATIONS[problem.code ?? '']?.find((code) => codes.has(code));
    return explained_by === undefined ? problem : { ...problem, explained_by };
  });
}
