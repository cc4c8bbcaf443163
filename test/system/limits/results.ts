/** The measurements of the rows, their checks and their table. */
import { expect } from 'chai';
import { MIB } from './row.js';
import type { Phase } from './service.js';

/** A quarter of the default leader timeout. */
const MAX_TICK_MS = 100;

/** Ten times the work may cost twice ten times as much, which still detects quadratic growth. */
const MAX_GROWTH = 20;

/** Smaller costs are noise: the compiler's work, and the steps in which the heap grows. */
const MIN_CPU_MS = 100;
const MIN_MEMORY_BYTES = 16 * MIB;

export interface Result {
  readonly name: string;
  readonly limit: number;
  /** The peak memory of a process before the row. */
  readonly idle_bytes: number;
  readonly tenth: readonly Phase[];
  readonly full: readonly Phase[];
  readonly beyond: readonly Phase[];
  /** Those that the row did not cause on purpose. */
  readonly elections: number;
}

function cpuOf(phases: readonly Phase[]): number {
  return phases.flatMap(({ readings }) => readings).reduce((sum, { cpu_ms }) => sum + cpu_ms, 0);
}

export function peakOf(phases: readonly Phase[]): number {
  return Math.max(...phases.flatMap(({ readings }) => readings.map(({ peak_bytes }) => peak_bytes)));
}

function tickOf({ readings }: Phase): number {
  return Math.max(...readings.map(({ tick_ms }) => tick_ms));
}

function slowestPhase({ full, beyond }: Result): Phase {
  return [...full, ...beyond].reduce((slowest, phase) => (tickOf(phase) > tickOf(slowest) ? phase : slowest));
}

export function checkResult(result: Result, max_tick_ms = MAX_TICK_MS): void {
  const { idle_bytes, tenth, full, beyond, elections } = result;
  const max_cpu_ms = MAX_GROWTH * Math.max(cpuOf(tenth), MIN_CPU_MS);
  const max_bytes = idle_bytes + MAX_GROWTH * Math.max(peakOf(tenth) - idle_bytes, MIN_MEMORY_BYTES);
  const ticks = [...full, ...beyond].map((phase) => `${phase.name} ${Math.round(tickOf(phase))}`).join(', ');
  expect(tickOf(slowestPhase(result)), `the longest tick in ms (${ticks})`).to.be.below(max_tick_ms);
  expect(cpuOf(full), 'the CPU time in ms').to.be.below(max_cpu_ms);
  expect(peakOf([...full, ...beyond]), 'the peak memory').to.be.below(max_bytes);
  expect(elections, 'elections').to.equal(0);
}

/** Returns a Markdown table. */
export function formatResults(results: readonly Result[]): string {
  const rows = results.map((result) => {
    const { name, limit, tenth, full, beyond, elections } = result;
    const slowest = slowestPhase(result);
    return [
      name,
      limit.toLocaleString('en'),
      `${Math.round(tickOf(slowest))} (${slowest.name})`,
      `${Math.round(peakOf(tenth) / MIB)}, ${Math.round(peakOf([...full, ...beyond]) / MIB)}`,
      `${(cpuOf(tenth) / 1000).toFixed(1)}, ${(cpuOf(full) / 1000).toFixed(1)}`,
      String(elections),
    ];
  });
  const head = [
    'Limit',
    'Value',
    'Longest tick, ms',
    'Peak MiB (tenth, all)',
    'CPU s (tenth, all)',
    'Elections',
  ];
  return [head, head.map(() => '---'), ...rows].map((cells) => `| ${cells.join(' | ')} |`).join('\n');
}
