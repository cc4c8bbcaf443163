import { compareThirds, type Reading } from './levels.js';
import type { MachineReader } from './readings.js';
import type { Report } from './report.js';
import type { Step } from './runner.js';

/** Finds leaks in the readings of a period without restarts, which would free what a process has leaked. */
export class LeakCheck implements Step {
  readonly name = 'the comparison of resources';
  readonly #readings: Reading[] = [];

  constructor(private readonly report: Report) {}

  /** Call this at equal intervals. `details` are saved with the reading. */
  async read(machines: readonly MachineReader[], details: object = {}): Promise<void> {
    const reading = (await Promise.all(machines.map((machine) => machine.read()))).flat();
    this.#readings.push(reading);
    this.report.append('readings.jsonl', `${JSON.stringify({ ...details, reading })}\n`);
  }

  readonly action = (): void => this.report.compare(compareThirds(this.#readings));
}
