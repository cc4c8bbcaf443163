/** An invalid scenario command, or one that refers to something that does not exist. */
export class ScenarioError extends Error {}

export type Details = Readonly<Record<string, unknown>>;

/** A safety violation detected by the `SafetyChecker`. */
export class UnsafeError extends Error {
  constructor(
    readonly what: string,
    readonly details: Details,
  ) {
    super(`unsafe: ${what} ${JSON.stringify(details)}`);
  }
}
