import type { AppResponse } from '../../core/types/message.js';

/** The exceptions that one run of an application has survived (spec.md, "Failed handlers"). */
export interface HandlerFailures {
  readonly count: number;
  /** Those of alarms and calls' results, which no client has learned of; absent if there are none. */
  readonly unreported?: { readonly count: number; readonly last_entry: number };
}

export const NO_HANDLER_FAILURES: HandlerFailures = { count: 0 };

/** Counts a valid response with `failed`. `is_action`: its entry is an alarm or a call's result. */
export function withFailure(
  failures: HandlerFailures,
  { entry }: Pick<AppResponse, 'entry'>,
  is_action: boolean,
): HandlerFailures {
  const count = failures.count + 1;
  if (!is_action) return { ...failures, count };
  return { count, unreported: { count: (failures.unreported?.count ?? 0) + 1, last_entry: entry } };
}
