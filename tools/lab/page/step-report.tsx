import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { Bench } from './bench.js';
import { JsonDialog } from './json-dialog.js';
import { withNumbersAttached } from './rich-text.js';

/** Maximum number of links to earlier violations. */
const MAX_BREAKS = 5;

/** Shows the effects and violations of the last step. */
export function StepReport({ bench }: { readonly bench: Bench }): JSX.Element {
  const { view, error_text } = bench;
  const [is_json_shown, showJson] = useState(false);
  const messages = [...view.passed, ...view.packets.map((sent) => ({ kind: 'arrived', sent }) as const)];
  // In a lesson, the last violation of a step is the consequence of the others.
  const violations = bench.lab?.isLesson === true ? view.violations.slice(-1) : view.violations;
  return (
    <section class="report" aria-label="Last step">
      {error_text !== '' && (
        <p class="complaint" role="alert">
          {error_text}
        </p>
      )}
      {violations.map(({ text }) => (
        <p key={text} class="verdict" role="alert">
          ⚠ {text}
        </p>
      ))}
      {bench.lab?.isLesson !== true && view.breaks.some((at) => at < view.at) && (
        <p class="breaks">
          Earlier safety violations:
          {view.breaks.slice(0, MAX_BREAKS).map((at) => (
            <button key={at} type="button" onClick={() => bench.goTo(at)}>
              step {at}
            </button>
          ))}
        </p>
      )}
      {view.messages.length > 0 && (
        <h3>
          What just happened
          {messages.length > 0 && (
            <button type="button" class="link" aria-haspopup="dialog" onClick={() => showJson(true)}>
              Messages as JSON
            </button>
          )}
        </h3>
      )}
      <div class="captions" role="status">
        <ul>
          {byNode(view.messages).map((line, i) => (
            <li key={i}>{withNumbersAttached(line)}</li>
          ))}
        </ul>
      </div>
      {is_json_shown && <JsonDialog messages={messages} names={view.names} onClose={() => showJson(false)} />}
    </section>
  );
}

/** Joins consecutive sentences about the same node. */
function byNode(sentences: readonly string[]): string[] {
  const lines: string[] = [];
  for (const sentence of sentences) {
    const subject = /^Node \d+ /.exec(sentence)?.[0];
    const is_same = subject !== undefined && lines.at(-1)?.startsWith(subject) === true;
    lines.push(is_same ? `${lines.pop() ?? ''} It ${sentence.slice(subject.length)}` : sentence);
  }
  return lines;
}
