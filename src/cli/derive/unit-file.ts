/**
 * Parses a unit file as systemd does (systemd.syntax(7)). systemd reports the value of every setting, but not
 * which of them a unit declares, and only those are copied or need a decision.
 */

export interface Assignment {
  readonly name: string;
  readonly value: string;
  /** Such as `Service`. It is empty before the first heading of a file. */
  readonly section: string;
}

/** Parses one file of the unit `id`. Only the specifiers for the unit's name are expanded. */
export function assignmentsIn(text: string, id: string): Assignment[] {
  const assignments: Assignment[] = [];
  let section = '';
  for (const line of logicalLines(text)) {
    section = /^\[(.*)\]$/.exec(line)?.[1] ?? section;
    const [, name, value = ''] = /^(\w+)[ \t]*=[ \t]*(.*)$/s.exec(line) ?? [];
    if (name !== undefined) assignments.push({ name, value: expandNameSpecifiers(value, id), section });
  }
  return assignments;
}

/** A continuation skips comments, and ends at any other line without a final backslash, even an empty one. */
function logicalLines(text: string): string[] {
  const lines: string[] = [];
  let pending = '';
  for (const line of text.replace(/^\uFEFF/, '').split(/\r\n?|\n/)) {
    if (/^[ \t]*[#;]/.test(line)) continue;
    const is_continued = line.replaceAll('\\\\', '').endsWith('\\');
    if (is_continued) {
      pending += `${line.slice(0, -1)} `;
    } else {
      lines.push(pending + line);
      pending = '';
    }
  }
  return [...lines, pending].map((line) => line.replaceAll(/^[ \t]+|[ \t]+$/g, ''));
}

function expandNameSpecifiers(value: string, id: string): string {
  const full_name = id.replace(/\.service$/, '');
  const [prefix = '', instance = ''] = full_name.split('@');
  const unescaped = instance
    .replaceAll('-', '/')
    .replaceAll(/\\x([\da-f]{2})/g, (_, hex: string) => String.fromCodePoint(Number.parseInt(hex, 16)));
  const values: Record<string, string> = { n: id, N: full_name, p: prefix, i: instance, I: unescaped };
  return value.replaceAll(/%(.)/g, (specifier, letter: string) => values[letter] ?? specifier);
}
