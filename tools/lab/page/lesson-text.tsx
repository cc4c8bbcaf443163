import type { JSX } from 'preact';
import type { Workbench } from './bench.js';

/** Shows the lesson's text for the current step and the reader's task. */
export function LessonText({ bench }: { readonly bench: Workbench }): JSX.Element {
  const { lab, lesson, nextLesson } = bench;
  const { steps } = lab.script;
  const is_first = !steps.slice(1, lab.at).some(({ prose }) => prose !== '');
  const opening = is_first && lab.prose !== steps[0]?.prose ? (steps[0]?.prose ?? '') : '';
  const paragraphs = `${opening}\n${lab.prose}`.split('\n').filter((text) => text !== '');
  return (
    <section class="lesson-text" aria-label="Description" aria-live="polite">
      <h2>{lesson?.title ?? (steps.some(({ prose }) => prose !== '') ? 'A scenario' : 'Sandbox')}</h2>
      {lab.hasBranched ? (
        <p>
          You have left the script and can experiment freely.{' '}
          <button type="button" onClick={() => bench.returnToScript()}>
            Back to the {lesson === undefined ? 'scenario' : 'lesson'}
          </button>
        </p>
      ) : (
        paragraphs.map((text) => <Paragraph key={text} text={text} bench={bench} />)
      )}
      {lesson === undefined && paragraphs.length === 0 && !lab.hasBranched && <Hints />}
      {nextLesson !== undefined && (
        <p>
          <button
            type="button"
            class="next-lesson"
            onClick={() => bench.open({ lesson: nextLesson.id, at: Infinity })}
          >
            Next lesson: {nextLesson.title}
          </button>
        </p>
      )}
    </section>
  );
}

/** Converts ASCII quotes to typographic ones. */
function typeset(text: string): string {
  return text.replaceAll(/"([^"]*)"/g, '“$1”').replaceAll("'", '’');
}

const YOURS = 'Your turn: ';

function Paragraph({ text, bench }: { readonly text: string; readonly bench: Workbench }): JSX.Element {
  if (!text.startsWith(YOURS)) return <p>{typeset(text)}</p>;
  const is_open = bench.lab.ahead?.yours === true;
  return (
    <p class={`yours ${is_open ? 'open' : 'done'}`}>
      <b>Your turn:</b> {typeset(text.slice(YOURS.length))}{' '}
      {is_open && (
        <button type="button" class="show" onClick={() => bench.forward()}>
          Show me
        </button>
      )}
    </p>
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
