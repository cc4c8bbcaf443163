/** The bucket that decides which of two voters may continue alone (spec.md, "Tiebreaker"). */
export interface Tiebreaker {
  readonly url: string;
  /** A random name. The claims are stored under it, next to an object that proves that none was deleted. */
  readonly marker: string;
}

/** The tiebreaker as of some log entry, and the voters that may use it in the current generation. */
export interface LoggedTiebreaker extends Tiebreaker {
  /** Set if a leader of the current two voters has logged it. */
  readonly armed?: true;
  /** The id of the previous generation's only voter, if it had only one. */
  readonly sole?: number;
}

export function sameTiebreaker(a: Tiebreaker, b: Tiebreaker): boolean {
  return a.url === b.url && a.marker === b.marker;
}

/** Applies an entry that names a tiebreaker (T1). */
export function arm({ url, marker }: Tiebreaker, voters: readonly number[]): LoggedTiebreaker {
  return { url, marker, ...(voters.length === 2 && { armed: true }) };
}

/** Applies a change of voters (T1). `before` holds the indices of the previous voters. */
export function disarm({ url, marker }: LoggedTiebreaker, before: readonly number[]): LoggedTiebreaker {
  const [first = 0] = before;
  return { url, marker, ...(before.length === 1 && { sole: first + 1 }) };
}

/** Parses the `tiebreaker` of a configuration entry or a stored membership; undefined if it is invalid. */
export function readTiebreaker(input: unknown): LoggedTiebreaker | undefined {
  const { url, marker, armed, sole } = (input ?? {}) as Readonly<Record<string, unknown>>;
  if (typeof url !== 'string' || typeof marker !== 'string') return undefined;
  return { url, marker, ...(armed === true && { armed }), ...(typeof sole === 'number' && { sole }) };
}
