/** The input and the output of the process that reads a SQLite database. */

export interface FingerprintPart {
  readonly name: string;
  readonly hash: string;
}

export interface Task {
  readonly path: string;
  readonly token: string | undefined;
  /** False if only the integrity is checked. */
  readonly wants_parts: boolean;
}

export type Verdict =
  | { readonly kind: 'sqlite'; readonly parts: readonly FingerprintPart[] }
  | { readonly kind: 'damaged'; readonly reason: string }
  /** Not a database that this SQLite can interpret. */
  | { readonly kind: 'opaque' };

export interface Reading {
  readonly verdict: Verdict;
  readonly cpu_ms: number;
}

/** The output of the process, as JSON. */
export type Report = Reading | { readonly error: string; readonly code: string | undefined };
