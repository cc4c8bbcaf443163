/** Waits for a node or a cluster, and reports what takes long. */
import { setTimeout as pause } from 'node:timers/promises';
import { paragraph } from '../../terminal/columns.js';
import { print } from '../../terminal/print.js';

const POLL_MS = 1_000;

/** Every restart passes through states that would be obstacles if they lasted. */
const REPORT_AFTER_MS = 10_000;

/** The clock and the output of a command. */
export interface Runtime {
  readonly now_ms: () => number;
  readonly pause: (ms: number) => Promise<void>;
  readonly print: (text: string) => void;
}

export const REAL_RUNTIME: Runtime = { now_ms: () => performance.now(), pause, print };

/** Repeats `whyWaiting` until it returns undefined. After the timeout, resolves to its last result. */
export async function waitWhile(
  whyWaiting: () => Promise<string | undefined>,
  timeout_ms: number,
  runtime = REAL_RUNTIME,
): Promise<string | undefined> {
  const began_ms = runtime.now_ms();
  let reported = { reason: '', at_ms: began_ms };
  for (;;) {
    const reason = await whyWaiting();
    const now_ms = runtime.now_ms();
    if (reason === undefined || now_ms - began_ms >= timeout_ms) return reason;
    if (reason !== reported.reason && now_ms - reported.at_ms >= REPORT_AFTER_MS) {
      runtime.print(paragraph(reason, 'Waiting: '));
      reported = { reason, at_ms: now_ms };
    }
    await runtime.pause(POLL_MS);
  }
}
