/**
 * Extracts the sections and functions that lessons link to. The build embeds them in the page, which is one
 * file and contacts no server.
 */
import { linksOf } from './lesson.js';
import { parseScenarioFile } from './scenario-file.js';

export interface Excerpt {
  readonly file: string;
  /** The heading of a section, or the name of a function. */
  readonly title: string;
  readonly text: string;
}

/** Returns the target of each link in the lessons. Throws if one does not exist. */
export function excerptsFor(
  lessons: readonly string[],
  read: (file: string) => string,
): Record<string, Excerpt> {
  const excerpts: Record<string, Excerpt> = {};
  for (const link of lessons.flatMap((lesson) => linksOf(parseScenarioFile(lesson).end))) {
    const [file = '', name = ''] = link.split('#');
    const found = file.endsWith('.md') ? sectionOf(read(file), name) : functionOf(read(file), name);
    if (found === undefined) {
      throw new Error(`${file} has no "${name}"; update the link to it in tools/lab/page/lessons`);
    }
    excerpts[link] = { file, ...found };
  }
  return excerpts;
}

function sectionOf(page: string, anchor: string): Omit<Excerpt, 'file'> | undefined {
  for (const section of page.split(/^#+ /m)) {
    const [title = '', ...lines] = section.split('\n');
    if (anchorOf(title) === anchor) return { title, text: lines.join('\n').trim() };
  }
  return undefined;
}

function anchorOf(heading: string): string {
  return heading
    .toLowerCase()
    .replaceAll(/[^\w -]/g, '')
    .replaceAll(' ', '-');
}

/** Returns a top-level function with its comment, which starts after the preceding blank line. */
function functionOf(source: string, name: string): Omit<Excerpt, 'file'> | undefined {
  const at = source.indexOf(`function ${name}(`);
  if (at < 0) return undefined;
  const start = source.lastIndexOf('\n\n', at);
  const end = source.indexOf('\n}\n', at) + '\n}'.length;
  return { title: name, text: source.slice(Math.max(0, start), end).trim() };
}
