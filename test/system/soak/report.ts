import { appendFileSync } from 'node:fs';
import { join } from 'node:path';

/** The levels of one resource at two times, and whether its growth is within the limit. */
export interface Comparison {
  readonly text: string;
  readonly is_level: boolean;
}

/** The output of a run. A violation does not end the run, so that one long run finds all of them. */
export class Report {
  readonly violations: string[] = [];
  /** What the failed attempts have thrown. */
  readonly errors: unknown[] = [];

  constructor(
    readonly directory: string,
    private readonly printLine: (line: string) => void = console.log,
  ) {}

  print(text: string): void {
    const line = `${new Date().toISOString().slice(11, 19)} ${text}`;
    this.append('report.txt', `${line}\n`);
    this.printLine(line);
  }

  append(file: string, text: string): void {
    appendFileSync(join(this.directory, file), text);
  }

  violation(text: string): void {
    this.violations.push(text);
    this.print(`VIOLATION: ${text}`);
  }

  compare(comparisons: readonly Comparison[]): void {
    for (const { text, is_level } of comparisons) {
      if (is_level) this.print(text);
      else this.violation(text);
    }
  }

  /** Runs a step, and records its failure as a violation. */
  async attempt(name: string, step: () => unknown): Promise<void> {
    try {
      await step();
    } catch (error) {
      this.errors.push(error);
      this.violation(`${name}: ${error instanceof Error ? error.message : String(error)}`);
    }
  }
}
