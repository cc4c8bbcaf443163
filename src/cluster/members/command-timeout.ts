/**
 * An administrative command that has taken effect or still may, but was not seen to complete. Its code is
 * `timeout`.
 */
export interface CommandTimeout {
  readonly ok: false;
  readonly text: string;
  readonly is_timeout: true;
}

export function commandTimeout(subject: string, advice: string): CommandTimeout {
  return unknownOutcome(`timed out, and ${subject} may still be applied; ${advice}`);
}

export function unknownOutcome(text: string): CommandTimeout {
  return { ok: false, text, is_timeout: true };
}
