const PREFIX = 'timed out, and ';

/** Describes an administrative command whose entry was proposed, but not chosen in time. */
export function commandTimeout(subject: string, advice: string): string {
  return `${PREFIX}${subject} may still be applied; ${advice}`;
}

/** Whether a failure is a `commandTimeout`. Its outcome is unknown, so it must not be reported as a refusal. */
export function isCommandTimeout(text: string): boolean {
  return text.startsWith(PREFIX);
}
