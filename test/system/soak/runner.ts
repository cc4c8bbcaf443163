/**
 * Runs the four soak tests (test/testing.md, "Soak runner"). A test is a workload, a sequence of steps and a list of
 * checks. The runner starts the workload, has it perform each step under load, runs the checks, and stops it.
 *
 * - A violation that is recorded in the report does not end the run, so that one long run finds all of them.
 * - A step that throws ends it without the checks, because the cluster is then in an unknown state.
 * - An interruption only ends the time. The test's remaining steps and its checks still run.
 */
import type { Report } from './report.js';

/** A fault, a procedure, a period without either, or a final check. */
export interface Step {
  readonly name: string;
  readonly action: () => unknown;
}

/** A cluster with its clients. */
export interface Workload {
  /** Returns when the cluster serves. The time of the run begins then. */
  start?(): Promise<void>;
  /** Performs a step under load, and checks what the clients have observed meanwhile. */
  perform(step: Step): Promise<void>;
  /** Called in any case. After a violation, it retains the evidence. */
  stop(has_failed: boolean): Promise<void>;
}

/** Whether less than this share of the run's time has passed. False after an interruption. */
export type IsBefore = (share: number) => boolean;

export interface Soak {
  readonly minutes: number;
  readonly workload: Workload;
  /** Each step is requested when the previous one has finished. */
  steps(isBefore: IsBefore): Iterable<Step> | AsyncIterable<Step>;
  /** They run in order after the last step, each even if another has failed. */
  readonly checks: readonly Step[];
}

/** The result is in `report.violations`. */
export async function runSoak(soak: Soak, report: Report, interruption?: AbortSignal): Promise<void> {
  await report.attempt('the run', async () => {
    await soak.workload.start?.();
    const began_ms = performance.now();
    const isBefore: IsBefore = (share) =>
      interruption?.aborted !== true && performance.now() < began_ms + share * soak.minutes * 60_000;
    for await (const step of soak.steps(isBefore)) await soak.workload.perform(step);
    for (const { name, action } of soak.checks) await report.attempt(name, action);
  });
  await soak.workload.stop(report.violations.length > 0);
}
