/**
 * A lesson is a scenario whose prose has labelled paragraphs (tools/README.md, "Writing a lesson"). It opens
 * with a question, asks for predictions and ends with a rule. The lesson does not state which prediction is
 * right: `outcomeOf` finds that in the transcript of the core.
 */
import type { ScenarioFile } from './scenario-file.js';

const LABELS = ['Question', 'Your turn', 'Predict', 'Choice', 'Wrong', 'Outcome', 'Rule', 'See'] as const;

export type ParagraphLabel = (typeof LABELS)[number];

export interface Paragraph {
  readonly label: ParagraphLabel | undefined;
  /** The text after the label. */
  readonly text: string;
}

export function paragraphsOf(prose: string): Paragraph[] {
  const lines = prose.split('\n').filter((line) => line !== '');
  return lines.map((line) => {
    const label = LABELS.find((one) => line.startsWith(`${one}: `));
    return { label, text: label === undefined ? line : line.slice(`${label}: `.length) };
  });
}

/** Returns the texts of the paragraphs with this label. */
export function labelled(prose: string, label: ParagraphLabel): string[] {
  return paragraphsOf(prose).flatMap((paragraph) => (paragraph.label === label ? [paragraph.text] : []));
}

export function isLesson({ end }: ScenarioFile): boolean {
  return labelled(end, 'Rule').length > 0;
}

/** A possible answer to a prediction. */
export interface Choice {
  readonly text: string;
  /** The part of a transcript line that proves the answer. An answer without it holds if no other does. */
  readonly evidence: string | undefined;
  /** Why the answer is wrong, for a reader who has chosen it. */
  readonly refutation: string | undefined;
}

export function choicesOf(prose: string): Choice[] {
  const paragraphs = paragraphsOf(prose);
  return paragraphs.flatMap(({ label, text: choice }, i) => {
    if (label !== 'Choice') return [];
    const [, text = choice, evidence] = /^(.*) \[(.+)\]$/.exec(choice) ?? [];
    const next = paragraphs[i + 1];
    return [{ text, evidence, refutation: next?.label === 'Wrong' ? next.text : undefined }];
  });
}

/** A prediction that a lesson has asked for. */
export interface Prediction {
  /** The position at which the lesson asks. */
  readonly at: number;
  readonly choices: readonly Choice[];
  /** The choice that the core has proved right since. */
  readonly outcome: Choice | undefined;
}

/** Returns the choice that the transcript proves. */
export function outcomeOf(choices: readonly Choice[], transcript: readonly string[]): Choice | undefined {
  const isProven = ({ evidence }: Choice): boolean =>
    evidence !== undefined && transcript.some((line) => line.includes(evidence));
  return choices.find(isProven) ?? choices.find(({ evidence }) => evidence === undefined);
}

/** Returns the links after a lesson's rule, such as `src/core/safety/proposer.ts#countVote`. */
export function linksOf(prose: string): string[] {
  return labelled(prose, 'See').flatMap((text) => text.split(' '));
}
