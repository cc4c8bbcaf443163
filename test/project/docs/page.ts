/** Parses a tutorial into files to create, commands to run and expected output. */

export type Step =
  | { readonly kind: 'file'; readonly name: string; readonly text: string }
  /** Commands whose output is not shown. */
  | { readonly kind: 'commands'; readonly text: string }
  /** An optional command and the expected terminal output. */
  | { readonly kind: 'talk'; readonly typed: string | undefined; readonly shown: readonly string[] };

/** Matches any number of lines, or any text within a line. As the last line, it means that the command keeps running. */
export const LEFT_OUT = '…';

/** The terminal's echo of Ctrl-C. */
export const CTRL_C = '^C';

const BLOCK = /^```(\w+)\n(.*?)^```$/gms;
const PROMPT = '$ ';

/** The steps of a page, in order. A file's name is the last code span before its code block. */
export function stepsOf(page: string): Step[] {
  let end = 0;
  return [...page.matchAll(BLOCK)].flatMap((block): Step[] => {
    const [source, language = '', text = ''] = block;
    const before = page.slice(end, block.index);
    end = block.index + source.length;
    if (language === 'console') return consoleStepsOf(text);
    if (language === 'sh') return [{ kind: 'commands', text }];
    const name = [...before.matchAll(/`([^`\n]+)`/g)].at(-1)?.[1];
    if (name === undefined) throw new Error(`no file is named before:\n${text}`);
    return [{ kind: 'file', name, text }];
  });
}

function consoleStepsOf(text: string): Step[] {
  const parts = text.trimEnd().split(/\n(?=\$ )/);
  return parts.map((part) => {
    const [first = '', ...rest] = part.split('\n');
    if (first.startsWith(PROMPT)) return { kind: 'talk', typed: first.slice(PROMPT.length), shown: rest };
    if (first === CTRL_C) return { kind: 'talk', typed: CTRL_C, shown: rest };
    return { kind: 'talk', typed: undefined, shown: [first, ...rest] };
  });
}

/** Numbers that vary between runs, such as pids. HTML comments that begin with `yours:` list them. */
export class VariableNumbers {
  readonly #known = new Map<string, string | undefined>();

  constructor(page: string) {
    const named = page.match(/<!-- yours: [\d, ]+ -->/g)?.join() ?? '';
    for (const number of named.match(/\d+/g) ?? []) this.#known.set(number, undefined);
  }

  /** Clears the bindings, because a restart changes them. */
  forget(): void {
    for (const number of this.#known.keys()) this.#known.set(number, undefined);
  }

  /** Substitutes the actual numbers into a command. */
  in(command: string): string {
    return command.replaceAll(/\d+/g, (number) => this.#known.get(number) ?? number);
  }

  /** Whether a line matches the expected one. Binds any variable numbers in it. */
  fits(shown: string, line: string): boolean {
    const open: string[] = [];
    const pattern = shown.replaceAll(/\d+|[^\w\s]/g, (part) => {
      if (part === LEFT_OUT) return '.*';
      if (!/\d/.test(part)) return `\\${part}`;
      if (!this.#known.has(part)) return part;
      const known = this.#known.get(part);
      if (known !== undefined) return known;
      open.push(part);
      return String.raw`(\d+)`;
    });
    const match = new RegExp(`^${pattern}$`).exec(line);
    open.forEach((number, i) => match !== null && this.#known.set(number, match[i + 1]));
    return match !== null;
  }
}

/** The number of leading lines that match the expected output, or undefined if they do not match yet. */
export function lengthOf(
  shown: readonly string[],
  lines: readonly string[],
  own: VariableNumbers,
): number | undefined {
  let at = 0;
  for (const [i, line] of shown.entries()) {
    if (line === LEFT_OUT) continue;
    if (shown[i - 1] === LEFT_OUT) while (at < lines.length && !own.fits(line, lines[at] ?? '')) at++;
    if (at >= lines.length || !own.fits(line, lines[at] ?? '')) return undefined;
    at++;
  }
  return at;
}
