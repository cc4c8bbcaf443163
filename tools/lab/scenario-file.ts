/** A scenario command and the prose before it. */
export interface Step {
  readonly command: string;
  readonly prose: string;
  /** Whether the reader must trigger the command. */
  readonly yours: boolean;
}

/** A parsed scenario: its steps and the prose after the last command. */
export interface ScenarioFile {
  readonly steps: readonly Step[];
  readonly end: string;
}

/** A paragraph with this prefix asks the reader to trigger the next command. */
const YOURS = 'Your turn: ';

/** Parses a scenario (test/tools/scenarios/README.md), ignoring its stored transcripts. */
export function parseScenarioFile(text: string): ScenarioFile {
  const steps: Step[] = [];
  let paragraphs: string[] = [];
  let is_open = false;
  for (const line of text.split(/\r?\n/)) {
    if (line.startsWith('  ')) continue;
    const prose = line.replace(/^#+ ?/, '').trim();
    if (line.startsWith('> ')) {
      const yours = paragraphs.at(-1)?.startsWith(YOURS) === true;
      steps.push({ command: line.slice(2).trim(), prose: paragraphs.join('\n'), yours });
      paragraphs = [];
    } else if (prose !== '') {
      const before = is_open ? paragraphs.pop() : undefined;
      paragraphs.push(before === undefined ? prose : `${before} ${prose}`);
    }
    is_open = prose !== '' && !line.startsWith('> ');
  }
  return { steps, end: paragraphs.join('\n') };
}

const MAX_WIDTH = 120;

/** Wraps prose as comment lines. */
function comment(prose: string): string[] {
  return prose.split('\n').flatMap((paragraph, i) => {
    const lines = ['#'];
    for (const word of paragraph.split(' ')) {
      if (`${lines.at(-1) ?? ''} ${word}`.length > MAX_WIDTH) lines.push('#');
      lines.push(`${lines.pop() ?? ''} ${word}`);
    }
    return i === 0 ? lines : ['', ...lines];
  });
}

/** Formats a scenario. `shown` supplies the transcript of each command. */
export function formatScenarioFile(
  { steps, end }: ScenarioFile,
  shown: (step: Step, index: number) => readonly string[] = () => [],
): string {
  const lines = steps.flatMap((step, i) => [
    ...(step.prose === '' ? [] : [...(i === 0 ? [] : ['']), ...comment(step.prose), '']),
    `> ${step.command}`,
    ...shown(step, i).map((line) => `  ${line}`),
  ]);
  return [...lines, ...(end === '' ? [] : ['', ...comment(end)]), ''].join('\n');
}
