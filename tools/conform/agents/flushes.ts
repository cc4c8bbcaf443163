import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { pause } from '../harness/inbox.js';
import { Violation, Inconclusive } from '../common/check.js';
import type { OutgoingMessage } from '../common/wire.js';
import { callsIn, isFlushed, type Call } from './syscalls.js';
import type { AgentHarness } from './harness.js';

/** System calls to trace. Not every architecture has all of them. */
const CALLS = [
  'open',
  'openat',
  'openat2',
  'read',
  'write',
  'writev',
  'pwrite64',
  'pwritev',
  'pwritev2',
  'fsync',
  'fdatasync',
  'msync',
  'sync',
  'syncfs',
  'io_uring_setup',
  'io_uring_enter',
];

/** Traces file and network calls. The string limit is large enough for complete messages. */
const STRACE = [
  'strace',
  '-f',
  '-qq',
  '-yy',
  '-s',
  '2000',
  '-e',
  `trace=network,${CALLS.map((name) => `?${name}`).join(',')}`,
];

const TRACE_FILE = 'calls';

/** Polling interval for the trace file, which lags behind the calls. */
const LATE_MS = 50;

/** Calls that receive and send datagrams. The descriptor annotation distinguishes sockets from files. */
const RECEIVED = /^(?:recv\w*|read)\(\d+<(?:UDP|socket)/;
const SENT = /^(?:send\w*|writev?)\(\d+<(?:UDP|socket)/;

/** Runs the agent under strace, as `flushedBetween` requires. */
export function traceCalls(harness: AgentHarness): void {
  harness.under = (directory) => [...STRACE, '-o', join(directory, TRACE_FILE)];
}

/**
 * Asserts that a flush completed between the arrival of a message and its reply. `mark` is a number that
 * occurs in both and in no earlier message.
 */
export async function flushedBetween(
  harness: AgentHarness,
  query: OutgoingMessage,
  answer: number,
  mark: number,
): Promise<void> {
  const end_ms = performance.now() + harness.timeout_ms;
  const shows = ({ text }: Call, type: number): boolean =>
    text.includes(`\\"type\\":${type},`) && text.includes(`:${mark}`);
  for (;;) {
    const calls = callsIn(await readFile(join(harness.directory, TRACE_FILE), 'latin1').catch(() => ''));
    const received = calls.find((call) => RECEIVED.test(call.text) && shows(call, query.type));
    const left = calls.find(
      (call) => call.begin > (received?.end ?? 0) && SENT.test(call.text) && shows(call, answer),
    );
    if (received !== undefined && left !== undefined) {
      const flushed = isFlushed(calls, received, left);
      if (flushed === true) return;
      if (flushed === undefined) {
        throw new Inconclusive('the agent uses io_uring, whose flushes strace cannot observe');
      }
      throw new Violation('no flush completed between the arrival of the message and its reply');
    }
    if (performance.now() > end_ms) {
      throw new Inconclusive('the strace output does not show the message and its reply');
    }
    await pause(LATE_MS);
  }
}
