import { writeFile, mkdir } from 'node:fs/promises';
import { join } from 'node:path';

export interface Table {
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

export function tableText({ headings, rows }: Table): string {
  const line = (cells: readonly string[]): string => `| ${cells.map(escapeCell).join(' | ')} |`;
  return [line(headings), line(headings.map((_, i) => (i === 0 ? '---' : '--:'))), ...rows.map(line)].join(
    '\n',
  );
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
