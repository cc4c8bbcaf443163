import { poll, WAIT_TIMEOUT_MS, type Probe } from './process.js';

/** An oracle has found a fault in paxosd. Any other exception is a fault in the test or its environment. */
export class Violation extends Error {
  override readonly name = 'Violation';
  /** The violated property, if the oracle distinguishes several (test/testing.md). */
  readonly kind: string | undefined;
  /** The message without the kind. */
  readonly text: string;

  constructor(...parts: [text: string] | [kind: string, text: string]) {
    super(parts.join(': '));
    [this.kind, this.text] = parts.length === 1 ? [undefined, parts[0]] : parts;
  }
}

/** Throws a Violation unless `holds`. */
export function must(holds: boolean, message: string | (() => string)): asserts holds {
  if (!holds) throw new Violation(typeof message === 'string' ? message : message());
}

/** Like `poll`, for progress that paxosd must make. A timeout is a Violation. */
export async function requireProgress<T>(
  kind: string,
  probe: Probe<T>,
  describeFailure: () => string,
  timeout_ms = WAIT_TIMEOUT_MS,
): Promise<T> {
  const result = await poll(probe, timeout_ms);
  if (result === undefined) throw new Violation(kind, `${describeFailure()} (waited ${timeout_ms} ms)`);
  return result;
}
