import type { CheckedApp, SaveRequest, SnapshotChecker } from '../../../../src/app/runtime/snapshot-check.js';

/** Restarts the application once after a `save`, as the real check does if it cannot see the open files. */
export class SnapshotTest implements SnapshotChecker {
  readonly fault = undefined;
  #is_tested = false;

  constructor(private readonly app: CheckedApp) {}

  async save<Result>({ entry }: SaveRequest, saves: () => Promise<Result>): Promise<Result> {
    const result = await saves();
    if (this.#is_tested || !(await this.app.mayRestart())) return result;
    this.#is_tested = true;
    await this.app.restartWithoutSignal(entry);
    return result;
  }

  onSaved(): void {}
}
