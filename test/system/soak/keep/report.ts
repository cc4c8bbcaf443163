import { appendFileSync } from 'node:fs';
import { join } from 'node:path';

/** The output of a run. A violation does not end the run, so that one long run finds all of them. */
export class Report {
  readonly violations: string[] = [];

  constructor(readonly directory: string) {}

  print(text: string): void {
    const line = `${new Date().toISOString().slice(11, 19)} ${text}\n`;
    this.append('report.txt', line);
    process.stdout.write(line);
  }

  append(file: string, text: string): void {
    appendFileSync(join(this.directory, file), text);
  }

  violation(text: string): void {
    this.violations.push(text);
    this.print(`VIOLATION: ${text}`);
  }

  /** Runs a step, and records its failure as a violation. */
  async attempt(name: string, step: () => unknown): Promise<void> {
    try {
      await step();
    } catch (error) {
      this.violation(`${name}: ${error instanceof Error ? error.message : String(error)}`);
    }
  }
}
