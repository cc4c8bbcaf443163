import { render, type JSX } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import '../../../src/pages/common/theme.css';
import { choicesOf } from '../lesson.js';
import { RecordingInfo } from './recording-info.js';
import { isWorkbench, useBench, type Bench, type Workbench } from './bench.js';
import { Controls } from './controls.js';
import './lab.css';
import './diagram.css';
import { LogTable } from './log-table.js';
import { Action } from './menus.js';
import { Diagram } from './diagram.js';
import { useFocusRecovery } from './focus.js';
import { CHOICE_KEYS, LessonText } from './lesson-text.js';
import { ScrollCue } from './scroll-cue.js';
import { StepReport } from './step-report.js';
import { Tools } from './tools.js';
import { VoteTable } from './vote-table.js';

function Page(): JSX.Element {
  const bench = useBench();
  useKeys(bench);
  useFocusRecovery();
  // The text scrolls in a low window, and the whole page in a narrow one. Each step must start at its top.
  const story = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => {
    story.current?.scrollTo({ top: 0 });
    if (bench.lab?.isLesson === true) scrollTo({ top: 0 });
  }, [bench.view, bench.view.at, bench.lab]);
  return (
    <>
      <Tools bench={bench} />
      <main>
        <div class="panel">
          <div ref={story} class="story">
            {isWorkbench(bench) ? <LessonText bench={bench} /> : <RecordingInfo bench={bench} />}
            <StepReport bench={bench} />
          </div>
          <Controls bench={bench}>
            <ScrollCue story={story} />
          </Controls>
        </div>
        <Diagram bench={bench} />
        <Tables bench={bench} />
      </main>
    </>
  );
}

/** Shows the votes or the logs. A recording has only logs, because it may lack some of the voters. */
function Tables({ bench }: { readonly bench: Bench }): JSX.Element {
  const [is_log_shown, showLog] = useState(false);
  if (!isWorkbench(bench)) return <LogTable bench={bench} />;
  const is_log = is_log_shown && !bench.lab.isLesson;
  return (
    <section class="tables" aria-label="Votes and logs">
      <div class="bar">
        <h3>{is_log ? 'Logs' : 'Which nodes have stored each value'}</h3>
        {!bench.lab.isLesson && (
          <button type="button" class="link" onClick={() => showLog(!is_log)}>
            Show the {is_log ? 'votes' : 'logs'}
          </button>
        )}
        {!bench.lab.isLesson && <Network bench={bench} />}
      </div>
      {is_log ? <LogTable bench={bench} /> : <VoteTable bench={bench} />}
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

/** Binds the arrow keys to stepping and letters to predictions, unless an input or dialog has the focus. */
function useKeys(bench: Bench): void {
  useLayoutEffect(() => {
    const onKey = (event: KeyboardEvent): void => {
      const { target, key } = event;
      const is_busy =
        target instanceof Element && target.closest('input, select, textarea, dialog, [role=dialog]');
      if (is_busy !== null && is_busy !== false) return;
      if (event.altKey || event.ctrlKey || event.metaKey) return;
      const choices = bench.lab?.isLesson === true ? choicesOf(bench.lab.prose) : [];
      const choice = CHOICE_KEYS.indexOf(key.toUpperCase());
      if (choices[choice] !== undefined) bench.predict(choice);
      else if (event.shiftKey) return;
      else if (key === 'ArrowLeft' && bench.view.at > bench.first) bench.back();
      else if (key === 'ArrowRight') bench.forward();
      else return;
      event.preventDefault();
    };
    addEventListener('keydown', onKey);
    return () => removeEventListener('keydown', onKey);
  });
}

const place = document.getElementById('page');
if (place !== null) render(<Page />, place);
