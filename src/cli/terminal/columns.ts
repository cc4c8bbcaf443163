import { printable } from '../../common/logging.js';

/** The width at which paragraphs are wrapped. */
export const SCREEN_COLUMNS = 100;

/** Formats aligned columns. Cells are untrusted, so they pass through `printable`. */
export function table(rows: readonly (readonly string[])[]): string {
  const cells = rows.map((row) => row.map((cell) => printable(cell)));
  const widths = (cells[0] ?? []).map((_, i) => Math.max(...cells.map((row) => row[i]?.length ?? 0)));
  const lines = cells.map((row) =>
    row
      .map((cell, i) => cell.padEnd(widths[i] ?? 0))
      .join('  ')
      .trimEnd(),
  );
  return `${lines.join('\n')}\n`;
}

/** Limit for a text received from a node. */
const MAX_TEXT_LENGTH = 1_000;

/**
 * Wraps untrusted text, with `label` before the first line and an equal indentation before the others. A
 * quoted command is never split, so that it can be copied.
 */
export function paragraph(text: string, label = ''): string {
  const indent = ' '.repeat(label.length);
  const lines: string[] = [];
  for (const word of printable(text, MAX_TEXT_LENGTH).match(/ *(?:"[^"]*"|\S)+/g) ?? []) {
    const last = lines.at(-1);
    if (last === undefined) lines.push(label + word);
    else if (last.length + word.length <= SCREEN_COLUMNS) lines[lines.length - 1] = last + word;
    else lines.push(indent + word.trimStart());
  }
  return lines.map((line) => `${line}\n`).join('');
}
