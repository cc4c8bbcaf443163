import { render, type JSX } from 'preact';
import { useEffect } from 'preact/hooks';
import '../../../src/pages/common/theme.css';
import { RecordingInfo } from './recording-info.js';
import { isWorkbench, useBench, type Bench, type Workbench } from './bench.js';
import { Controls } from './controls.js';
import './lab.css';
import { LogTable } from './log-table.js';
import { Action } from './menus.js';
import { Diagram } from './diagram.js';
import { LessonText } from './lesson-text.js';
import { Tools } from './tools.js';

function Page(): JSX.Element {
  const bench = useBench();
  useArrows(bench);
  return (
    <>
      <Tools bench={bench} />
      <main>
        {isWorkbench(bench) ? <LessonText bench={bench} /> : <RecordingInfo bench={bench} />}
        <div class="bench">
          <Diagram bench={bench} />
          <Controls bench={bench} />
          {isWorkbench(bench) && <Network bench={bench} />}
        </div>
        <StepMessages bench={bench} />
        <LogTable bench={bench} />
      </main>
    </>
  );
}

/** Maximum number of links to earlier violations. */
const MAX_BREAKS = 5;

/** Shows the effects and violations of the last step. */
function StepMessages({ bench }: { readonly bench: Bench }): JSX.Element {
  const { view, error_text } = bench;
  const broken = view.violations;
  return (
    <section class="news" aria-label="Last step">
      {error_text !== '' && (
        <p class="complaint" role="alert">
          {error_text}
        </p>
      )}
      {broken.map(({ text }) => (
        <p key={text} class="verdict" role="alert">
          {text}
        </p>
      ))}
      {view.breaks.some((at) => at < view.at) && (
        <p class="breaks">
          Earlier safety violations:
          {view.breaks.slice(0, MAX_BREAKS).map((at) => (
            <button key={at} type="button" onClick={() => bench.goTo(at)}>
              step {at}
            </button>
          ))}
        </p>
      )}
      <div role="status">
        <ul>
          {view.messages.map((line) => (
            <li key={line}>{line}</li>
          ))}
        </ul>
      </div>
    </section>
  );
}

/** Buttons that heal the network and deliver delayed messages. */
function Network({ bench }: { readonly bench: Workbench }): JSX.Element | null {
  const { network } = bench.lab.scenario;
  if (network.cuts.size === 0 && network.aside.size === 0) return null;
  const action = { bench, onDone: () => undefined };
  return (
    <p class="network">
      {network.cuts.size > 0 && (
        <Action {...action} command="heal">
          Heal the network
        </Action>
      )}
      {[...network.aside].map(([name, { from, to }]) => (
        <Action key={name} {...action} command={`deliver ${name}`}>
          Deliver the delayed message from {from} to {to}
        </Action>
      ))}
    </p>
  );
}

/** Binds the arrow keys to stepping, unless an input or dialog has the focus. */
function useArrows(bench: Bench): void {
  useEffect(() => {
    const onKey = (event: KeyboardEvent): void => {
      const { target, key } = event;
      const is_busy =
        target instanceof Element && target.closest('input, select, textarea, dialog, [role=dialog]');
      if (is_busy !== null && is_busy !== false) return;
      if (event.altKey || event.ctrlKey || event.metaKey || event.shiftKey) return;
      if (key === 'ArrowLeft' && bench.view.at > 1) bench.back();
      else if (key === 'ArrowRight' && bench.lab?.ahead?.yours !== true) bench.forward();
      else return;
      event.preventDefault();
    };
    addEventListener('keydown', onKey);
    return () => removeEventListener('keydown', onKey);
  });
}

const place = document.getElementById('page');
if (place !== null) render(<Page />, place);
