/**
 * Measures the process that imports it. At SIGWINCH and at its exit, the process appends a `Reading` to the file
 * named after its pid in `$PROBE_DIRECTORY`. A tick is measured in CPU time, so a busy machine does not lengthen it.
 */
import { appendFileSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { isMainThread } from 'node:worker_threads';

export interface Reading {
  /** The longest tick of the main thread since the previous reading. */
  readonly tick_ms: number;
  /** The CPU time of all threads since the previous reading. */
  readonly cpu_ms: number;
  /** The peak resident memory since the start. */
  readonly peak_bytes: number;
}

/** Shorter ticks are measured together. */
const INTERVAL_MS = 5;

function toMs({ user, system }: NodeJS.CpuUsage): number {
  return (user + system) / 1000;
}

function probe(directory: string): void {
  let tick_start_ms = toMs(process.threadCpuUsage());
  let tick_ms = 0;
  let reported_cpu_ms = 0;

  function endTick(): void {
    const now_ms = toMs(process.threadCpuUsage());
    tick_ms = Math.max(tick_ms, now_ms - tick_start_ms);
    tick_start_ms = now_ms;
  }

  function report(): void {
    endTick();
    const cpu_ms = toMs(process.cpuUsage());
    // `resourceUsage` would include the peak of the parent process.
    const peak_kib = Number(/^VmHWM:\s*(\d+)/m.exec(readFileSync('/proc/self/status', 'latin1'))?.[1]);
    const reading: Reading = { tick_ms, cpu_ms: cpu_ms - reported_cpu_ms, peak_bytes: peak_kib * 1024 };
    appendFileSync(join(directory, String(process.pid)), `${JSON.stringify(reading)}\n`);
    tick_ms = 0;
    reported_cpu_ms = cpu_ms;
  }

  setInterval(endTick, INTERVAL_MS).unref();
  process.on('SIGWINCH', report);
  process.on('exit', report);
}

const { PROBE_DIRECTORY } = process.env;
if (isMainThread && PROBE_DIRECTORY !== undefined) {
  // The node's children are not measured.
  delete process.env['PROBE_DIRECTORY'];
  probe(PROBE_DIRECTORY);
}
