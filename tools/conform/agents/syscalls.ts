/** A system call in strace output. It spans two lines if a call from another thread interrupts it. */
export interface Call {
  /** The name, arguments and result. */
  readonly text: string;
  /** The line numbers at which the call starts and finishes. */
  readonly begin: number;
  readonly end: number;
}

const UNFINISHED = ' <unfinished ...>';
const RESUMED = /^<\.\.\. \w+ resumed>/;

/** Parses the completed calls, in order of completion. */
export function callsIn(trace: string): Call[] {
  const started = new Map<string, Call>();
  const calls: Call[] = [];
  for (const [at, line] of trace.split('\n').entries()) {
    const [, thread = '', text = ''] = /^(\d+) +(.*)$/.exec(line) ?? [];
    if (text.endsWith(UNFINISHED)) {
      started.set(thread, { text: text.slice(0, -UNFINISHED.length), begin: at, end: at });
      continue;
    }
    const first = RESUMED.test(text) ? started.get(thread) : undefined;
    calls.push({ text: (first?.text ?? '') + text.replace(RESUMED, ''), begin: first?.begin ?? at, end: at });
  }
  return calls;
}

/**
 * Calls that flush one file or all files; `msync` only if synchronous. `sync_file_range` does not make data
 * durable.
 */
const FLUSH = /^(?:fsync|fdatasync|syncfs|sync|msync)\(.* = 0$/;
const WRITE = /^p?writev?(?:64|2)?\(\d+<([^>]*)>.* = [1-9]\d*$/;
const OPENED_FLUSHING = /^(?:open|openat2?)\(.*\bO_D?SYNC\b.* = \d+<([^>]*)>$/;
const WRITTEN_FLUSHING = /\bRWF_D?SYNC\b/;

/** io_uring requests are in shared memory, so strace sees at most their submission. */
const RING_SUBMIT = /^io_uring_enter\(.* = [1-9]\d*$/;
const RING_SQPOLL = /^io_uring_setup\(.*\bIORING_SETUP_SQPOLL\b.* = \d+/;

/**
 * Whether a flush ran between the end of `after` and the start of `before`; undefined if the trace cannot
 * show it.
 */
export function isFlushed(calls: readonly Call[], after: Call, before: Call): boolean | undefined {
  const flushing = new Set(calls.map(({ text }) => OPENED_FLUSHING.exec(text)?.[1]));
  const between = calls.filter(({ begin, end }) => begin > after.end && end < before.begin);
  const isOne = ({ text }: Call): boolean => {
    const file = WRITE.exec(text)?.[1];
    if (file !== undefined) return flushing.has(file) || WRITTEN_FLUSHING.test(text);
    return FLUSH.test(text) && !text.includes('MS_ASYNC');
  };
  if (between.some(isOne)) return true;
  const is_hidden =
    between.some(({ text }) => RING_SUBMIT.test(text)) || calls.some(({ text }) => RING_SQPOLL.test(text));
  return is_hidden ? undefined : false;
}
