import type { JSX } from 'preact';
import { choicesOf, labelled, linksOf, paragraphsOf, type Paragraph } from '../lesson.js';
import type { Workbench } from './bench.js';
import { LESSONS, numberOf } from './lessons/index.js';
import { References } from './references.js';
import { RichText } from './rich-text.js';

/** The keys that select the choices of a prediction. Digits would be confused with nodes. */
export const CHOICE_KEYS: readonly string[] = ['A', 'B', 'C', 'D'];

/** Shows the lesson's question, and the text for the current step. */
export function LessonText({ bench }: { readonly bench: Workbench }): JSX.Element {
  const { lab, lesson } = bench;
  const { steps } = lab.script;
  const introduction = steps[0]?.prose ?? '';
  const is_first = !steps.slice(1, lab.at).some(({ prose }) => prose !== '');
  const opening = is_first && lab.prose !== introduction ? introduction : '';
  const paragraphs = paragraphsOf(`${opening}\n${lab.prose}`);
  return (
    <section class="lesson-text" aria-label="Description">
      {lesson !== undefined && (
        <p class="number">
          Lesson {numberOf(lesson)} of {LESSONS.length}
        </p>
      )}
      <h2>{lesson?.title ?? (steps.some(({ prose }) => prose !== '') ? 'A scenario' : 'Sandbox')}</h2>
      {labelled(introduction, 'Question').map((text) => (
        <p key={text} class="question">
          <RichText text={text} />
        </p>
      ))}
      <div aria-live="polite">
        {lab.hasBranched ? (
          <p>
            You have left the script and can experiment freely.{' '}
            <button type="button" onClick={() => bench.returnToScript()}>
              Back to the {lesson === undefined ? 'scenario' : 'lesson'}
            </button>
          </p>
        ) : (
          paragraphs.map((paragraph) => <Text key={paragraph.text} {...paragraph} bench={bench} />)
        )}
      </div>
      {lesson === undefined && paragraphs.length === 0 && !lab.hasBranched && <Hints />}
    </section>
  );
}

interface TextProps extends Paragraph {
  readonly bench: Workbench;
}

function Text({ label, text, bench }: TextProps): JSX.Element | null {
  const rich = <RichText text={text} />;
  switch (label) {
    case undefined:
      return <p>{rich}</p>;
    case 'Your turn':
      return (
        <p class={`callout yours ${bench.lab.ahead?.yours === true ? 'open' : ''}`}>
          <b>Your turn:</b> {rich}
        </p>
      );
    case 'Predict':
      return <Prediction bench={bench}>{rich}</Prediction>;
    case 'Outcome':
      return (
        <>
          <Outcome bench={bench} />
          <p>{rich}</p>
        </>
      );
    case 'Rule':
      return (
        <div class="callout rule">
          <p>
            <b>The rule:</b> {rich}
          </p>
          <References links={linksOf(bench.lab.prose)} />
        </div>
      );
    // These are shown as part of the heading, the prediction, the outcome and the rule.
    case 'Question':
    case 'Choice':
    case 'Wrong':
    case 'See':
      return null;
  }
}

function Prediction({
  bench,
  children,
}: {
  readonly bench: Workbench;
  readonly children: JSX.Element;
}): JSX.Element {
  return (
    <div class="callout prediction" role="group" aria-label="Prediction">
      <p>
        <b>Predict:</b> {children}
      </p>
      {choicesOf(bench.lab.prose).map(({ text }, i) => (
        <button key={text} type="button" aria-keyshortcuts={CHOICE_KEYS[i]} onClick={() => bench.predict(i)}>
          <kbd aria-hidden="true">{CHOICE_KEYS[i]}</kbd>
          <span>
            <RichText text={text} />
          </span>
        </button>
      ))}
    </div>
  );
}

/** Compares the reader's choice, if any, with what the core did. */
function Outcome({ bench: { lab } }: { readonly bench: Workbench }): JSX.Element {
  const { at = 0, choices = [], outcome } = lab.prediction ?? {};
  const index = lab.answers.get(at) ?? -1;
  const chosen = choices[index];
  const fact = <RichText text={outcome?.text ?? ''} />;
  if (chosen === undefined || chosen === outcome) {
    return (
      <p class={`callout outcome ${chosen === undefined ? '' : 'right'}`}>
        <b>{chosen === undefined ? 'Outcome:' : '✓ As you predicted:'}</b> {fact}
      </p>
    );
  }
  return (
    <div class="callout outcome wrong">
      <p>
        <b>✗ You chose {CHOICE_KEYS[index]}:</b> <RichText text={chosen.text} />
      </p>
      <p>
        <b>In fact:</b> {fact} <RichText text={chosen.refutation ?? ''} />
      </p>
    </div>
  );
}

function Hints(): JSX.Element {
  return (
    <>
      <p>This cluster has no script. Press Play to run it.</p>
      <p>
        Click a node to kill, pause or disconnect it. Click a message to drop, delay or duplicate it. You can
        always step back.
      </p>
    </>
  );
}
