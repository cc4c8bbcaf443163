/**
 * The values of `--front-retry`. HTTP permits the repetition of an idempotent write, but another client may
 * have replaced the result of the first attempt, and the second then undoes that acknowledged write.
 */
export const RETRY_POLICIES = ['reads', 'idempotent'] as const;
export type RetryPolicy = (typeof RETRY_POLICIES)[number];

/** Clients of releases up to 0.7.0 may rely on the repetition of their writes. */
export const DEFAULT_RETRY: RetryPolicy = 'idempotent';

/** The end of the log line and of the status note about a node in HTTP mode that lacks the flag. */
export const RETRY_RISK =
  "the proxy repeats a PUT or DELETE after a crash, which can undo another client's write. " +
  'Give all nodes --front-retry reads, or confirm this with --front-retry idempotent';
