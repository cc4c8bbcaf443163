import { writeFile, mkdir } from 'node:fs/promises';
import { join } from 'node:path';

export interface Table {
  /** Identifies it within its measurement, for the markers of the performance page (`publish.ts`). */
  readonly name?: string;
  /** Whether all columns are text. Otherwise those after the first are aligned as numbers. */
  readonly is_text?: boolean;
  readonly headings: readonly string[];
  readonly rows: readonly (readonly string[])[];
}

/** The results of one measurement. */
export interface Section {
  readonly title: string;
  /** Paragraphs that describe the method. */
  readonly text: readonly string[];
  readonly tables: readonly Table[];
}

export function tableText({ headings, rows, is_text = false }: Table): string {
  const line = (cells: readonly string[]): string => `| ${cells.map(escapeCell).join(' | ')} |`;
  const rule = headings.map((_, i) => (i === 0 || is_text ? '---' : '--:'));
  return [headings, rule, ...rows].map(line).join('\n');
}

function escapeCell(text: string): string {
  return text.replaceAll('|', '\\|').replaceAll('\n', ' ');
}

export function sectionText({ title, text, tables }: Section): string {
  return [`## ${title}`, ...text, ...tables.map(tableText)].join('\n\n');
}

/** Writes results.md and returns its path. */
export async function writeReport(
  directory: string,
  head: string,
  sections: readonly Section[],
): Promise<string> {
  await mkdir(directory, { recursive: true });
  const path = join(directory, 'results.md');
  await writeFile(path, `${[head, ...sections.map(sectionText)].join('\n\n')}\n`);
  return path;
}
