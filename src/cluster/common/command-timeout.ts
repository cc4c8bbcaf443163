/** An administrative command whose entry was proposed, but not chosen in time. Its outcome is unknown. */
export interface CommandTimeout {
  readonly ok: false;
  readonly text: string;
  readonly is_timeout: true;
}

export function commandTimeout(subject: string, advice: string): CommandTimeout {
  return { ok: false, text: `timed out, and ${subject} may still be applied; ${advice}`, is_timeout: true };
}
