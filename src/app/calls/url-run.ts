import { describeError } from '../../common/errors.js';
import { readHeaders } from './headers.js';
import { post } from './post.js';
import type { Service } from './service.js';
import { CALL_TIMEOUT_MS, type AttemptOptions, type CallEnd, type RunningAttempt } from './target.js';

/** Starts one attempt of a call to a URL, within this process. */
export function runUrl(service: Service, options: AttemptOptions): RunningAttempt {
  const cancel = new AbortController();
  void attempt(service, options, cancel.signal).then(options.onOver);
  return { end: () => cancel.abort() };
}

/** Never rejects. */
async function attempt(
  { url, inside, headers: file }: Service,
  { key, value, timeout_ms = CALL_TIMEOUT_MS }: AttemptOptions,
  signal: AbortSignal,
): Promise<CallEnd> {
  let has_started = false;
  try {
    const { status, answer, ...result } = await post({
      url,
      inside,
      key,
      timeout_ms,
      signal,
      // Read for each attempt, so that a secret can be rotated without a restart.
      headers: file === undefined ? {} : await readHeaders(file),
      value: Buffer.from(value),
      onConnected: () => (has_started = true),
    });
    return { ...result, answer: answer?.replace(/\r?\n$/, ''), reason: status, has_started: true };
  } catch (error) {
    return { outcome: 'again', answer: '', reason: describeError(error), has_started };
  }
}
