/** Compares what the clients were told with the application's state, and with the calls that the service has received. */

/** `notify` is made at least once, and `charge` at most once. */
export const CALL_NAMES = ['notify', 'charge'] as const;

/** The result of a request, as its client saw it. */
export type Result =
  | { readonly kind: 'acknowledged'; readonly response: string }
  | { readonly kind: 'refused' }
  | { readonly kind: 'unknown' };

export interface StoredOrder {
  readonly release: string;
  readonly outcomes: { readonly name: string; readonly outcome: string }[];
}

export interface ReceivedCall {
  readonly name: string;
  readonly idempotency_key: string;
}

function callProblem(name: string, order: StoredOrder, calls: readonly ReceivedCall[]): string | undefined {
  const outcomes = order.outcomes.filter((one) => one.name === name).map(({ outcome }) => outcome);
  const keys = calls.filter((call) => call.name === name).map(({ idempotency_key }) => idempotency_key);
  if (outcomes.length !== 1) return `has ${outcomes.length} outcomes of ${name}`;
  if (outcomes[0] !== 'unknown' && keys.length === 0) return `reports ${name}, which was never made`;
  if (new Set(keys).size > 1) return `made ${name} with several idempotency keys`;
  if (name === 'charge' && keys.length > 1) return `made ${name} ${keys.length} times`;
  return undefined;
}

/** Returns the problems of one order. `result` is undefined if no client has sent it since the last audit. */
export function orderProblems(
  result: Result | undefined,
  order: StoredOrder | undefined,
  calls: readonly ReceivedCall[],
): string[] {
  if (order === undefined) {
    if (result?.kind === 'acknowledged') return ['was acknowledged, and is lost'];
    return calls.length > 0 ? ['does not exist, but made a call'] : [];
  }
  if (result === undefined) return ['exists, but was not sent or was deleted'];
  if (result.kind === 'refused') return ['was refused, and exists'];
  if (result.kind === 'acknowledged' && result.response !== order.release) {
    return [`was acknowledged by release ${result.response}, and now has release ${order.release}`];
  }
  return CALL_NAMES.flatMap((name) => callProblem(name, order, calls) ?? []);
}

/** Each unit of work increments a counter, and its response is the new value. */
export function workProblems(results: readonly Result[], counter: number): string[] {
  const responses = results.flatMap((result) => (result.kind === 'acknowledged' ? [result.response] : []));
  const unknown = results.filter(({ kind }) => kind === 'unknown').length;
  const problems: string[] = [];
  if (new Set(responses).size < responses.length) problems.push('two units of work have the same response');
  if (counter < responses.length || counter > responses.length + unknown) {
    problems.push(
      `the counter is ${counter} after ${responses.length} responses and ${unknown} unknown outcomes`,
    );
  }
  return problems;
}
