/**
 * The values of `--front-retry`. HTTP permits the repetition of an idempotent write, but another client may
 * have replaced the result of the first attempt, and the second then undoes that acknowledged write.
 */
export const RETRY_POLICIES = ['reads', 'idempotent'] as const;
export type RetryPolicy = (typeof RETRY_POLICIES)[number];

export const DEFAULT_RETRY: RetryPolicy = 'reads';
