/** One command of a scenario, and the prose in front of it. */
export interface Step {
  readonly command: string;
  readonly prose: string;
  /** Whether the reader is asked to do it. */
  readonly yours: boolean;
}

/** A scenario as it is read: what is told between its commands, and behind the last of them. */
export interface ScenarioFile {
  readonly steps: readonly Step[];
  readonly end: string;
}

/** A paragraph that begins so asks the reader to bring the next command about. */
const YOURS = 'Your turn: ';

/** Reads a scenario (test/scenarios/README.md); what its commands brought about when it was written is left out. */
export function parseScenarioFile(text: string): ScenarioFile {
  const steps: Step[] = [];
  let paragraphs: string[] = [];
  let isOpen = false;
  for (const line of text.split(/\r?\n/)) {
    if (line.startsWith('  ')) continue;
    const prose = line.replace(/^#+ ?/, '').trim();
    if (line.startsWith('> ')) {
      const yours = paragraphs.at(-1)?.startsWith(YOURS) === true;
      steps.push({ command: line.slice(2).trim(), prose: paragraphs.join('\n'), yours });
      paragraphs = [];
    } else if (prose !== '') {
      const before = isOpen ? paragraphs.pop() : undefined;
      paragraphs.push(before === undefined ? prose : `${before} ${prose}`);
    }
    isOpen = prose !== '' && !line.startsWith('> ');
  }
  return { steps, end: paragraphs.join('\n') };
}

const MAX_WIDTH = 120;

/** Prose as a scenario has it. */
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

/** The text of a scenario, with what each command brings about if `shown` tells it. */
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
