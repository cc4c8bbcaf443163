import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { namesOf } from '../../mutants/switches.js';
import { freeText, isWorkbench, type Bench, type Workbench } from './bench.js';
import { Dialog } from './dialog.js';
import { LESSONS, numberOf } from './lessons/index.js';
import { MUTANT_DESCRIPTIONS } from './mutants.js';
import { PROTOCOL_MUTANTS } from '../../mutants/table.js';

type Tool = 'share' | 'open' | 'mistakes';

/** The page header: lesson selector, mutants, open and share. */
export function Tools({ bench }: { readonly bench: Bench }): JSX.Element {
  const [tool, setTool] = useState<Tool>();
  const close = (): void => setTool(undefined);
  const mistakes = bench.lab?.scenario.mistakes.size ?? 0;
  return (
    <header>
      <h1>Paxos laboratory</h1>
      <nav aria-label="Laboratory tools">
        <Choice bench={bench} />
        {bench.lab?.script.steps.every(({ prose }) => prose === '') === true && (
          <button
            type="button"
            onClick={() => bench.open({ text: freeText(bench.view.agents.length), at: Infinity })}
          >
            Reset
          </button>
        )}
        {isWorkbench(bench) && (
          <button type="button" onClick={() => setTool('mistakes')}>
            {mistakes > 0 ? `Rules switched off: ${mistakes}` : 'Switch off a rule'}
          </button>
        )}
        <button type="button" onClick={() => setTool('open')}>
          Open
        </button>
        {isWorkbench(bench) && (
          <button type="button" onClick={() => setTool('share')}>
            Share
          </button>
        )}
      </nav>
      {tool === 'share' && isWorkbench(bench) && <Share bench={bench} onClose={close} />}
      {tool === 'open' && <Open bench={bench} onClose={close} />}
      {tool === 'mistakes' && isWorkbench(bench) && <MutantsDialog bench={bench} onClose={close} />}
    </header>
  );
}

function Choice({ bench }: { readonly bench: Bench }): JSX.Element {
  const lessons = LESSONS.filter(({ isMistake }) => !isMistake);
  const mistakes = LESSONS.filter(({ isMistake }) => isMistake);
  const open = (wanted: string): void => {
    const agents = /^free-(\d)$/.exec(wanted)?.[1];
    bench.open(
      agents === undefined
        ? { lesson: wanted, at: Infinity }
        : { text: freeText(Number(agents)), at: Infinity },
    );
  };
  const list = (some: typeof LESSONS): JSX.Element[] =>
    some.map((lesson) => (
      <option key={lesson.id} value={lesson.id}>
        {numberOf(lesson)}. {lesson.title}
      </option>
    ));
  return (
    <select
      aria-label="Lesson"
      value={bench.lesson?.id ?? 'free'}
      onChange={({ currentTarget }) => open(currentTarget.value)}
    >
      <optgroup label="How Paxos works">{list(lessons)}</optgroup>
      <optgroup label="With a rule switched off">{list(mistakes)}</optgroup>
      <optgroup label="Sandbox">
        {bench.lesson === undefined && (
          <option value="free" disabled>
            {bench.lab === undefined ? 'A recording' : 'Sandbox'}
          </option>
        )}
        <option value="free-3">Three nodes</option>
        <option value="free-5">Five nodes</option>
      </optgroup>
    </select>
  );
}

interface DialogProps<Kind extends Bench = Bench> {
  readonly bench: Kind;
  readonly onClose: () => void;
}

function Share({ bench, onClose }: DialogProps<Workbench>): JSX.Element {
  const [link, setLink] = useState('');
  const [copied, setCopied] = useState('');
  useEffect(() => void bench.link().then(setLink), [bench]);
  const copy = (what: string, text: string): void => {
    navigator.clipboard.writeText(text).then(
      () => setCopied(`${what} was copied.`),
      () => setCopied('The clipboard is unavailable. Select the text and copy it manually.'),
    );
  };
  const scenario = bench.lab.write();
  return (
    <Dialog title="Share this run" onClose={onClose}>
      <label>
        A link to the current step
        <input readOnly value={link} onFocus={({ currentTarget }) => currentTarget.select()} />
      </label>
      {location.protocol === 'file:' && (
        <p>
          This page was opened from a local file. To get a link that others can open, serve it with a web
          server or with “paxosd lab”.
        </p>
      )}
      <button type="button" onClick={() => copy('The link', link)}>
        Copy the link
      </button>
      <label>
        A scenario that you can open again or save as a test in test/tools/scenarios
        <textarea readOnly rows={10} value={scenario} />
      </label>
      <button type="button" onClick={() => copy('The scenario', scenario)}>
        Copy the scenario
      </button>
      <p role="status">{copied}</p>
    </Dialog>
  );
}

function Open({ bench, onClose }: DialogProps): JSX.Element {
  const [text, setText] = useState('');
  const [error_text, setErrorText] = useState('');
  const open = (opened: string): void => {
    try {
      bench.open({ text: opened, at: Infinity });
      onClose();
    } catch (error) {
      setErrorText(error instanceof Error ? error.message : String(error));
    }
  };
  return (
    <Dialog title="Open a scenario or a recording" onClose={onClose}>
      <p>
        You can open a shared scenario, a file from test/tools/scenarios, a counterexample of the model
        checker (npm run explore -- --store FILE), or a recording.
      </p>
      <label>
        A file
        <input
          type="file"
          onChange={({ currentTarget }) => void currentTarget.files?.[0]?.text().then(open)}
        />
      </label>
      <label>
        Or its text
        <textarea
          rows={10}
          value={text}
          placeholder={'> cluster 3\n> start all\n> elect 0'}
          onInput={({ currentTarget }) => setText(currentTarget.value)}
        />
      </label>
      {error_text !== '' && (
        <p class="complaint" role="alert">
          {error_text}
        </p>
      )}
      <button type="button" class="main" disabled={text.trim() === ''} onClick={() => open(text)}>
        Open it
      </button>
    </Dialog>
  );
}

function MutantsDialog({ bench, onClose }: DialogProps<Workbench>): JSX.Element {
  const { mistakes } = bench.lab.scenario;
  const offered = namesOf(PROTOCOL_MUTANTS).filter(
    (mutant) => mutant in MUTANT_DESCRIPTIONS || mistakes.has(mutant),
  );
  return (
    <Dialog title="Switch off a rule" onClose={onClose}>
      <p>
        Each option injects one bug, a mutant, into the protocol. Enable it, then kill nodes and drop messages
        to see how the log is affected. The lessons under “With a rule switched off” show examples.
      </p>
      <ul class="mistakes">
        {offered.map((mutant) => (
          <li key={mutant}>
            <label>
              <input
                type="checkbox"
                checked={mistakes.has(mutant)}
                onChange={() => bench.act(`mistake ${mutant}${mistakes.has(mutant) ? ' off' : ''}`)}
              />
              {MUTANT_DESCRIPTIONS[mutant] ?? mutant.replaceAll('_', ' ')}
            </label>
          </li>
        ))}
      </ul>
    </Dialog>
  );
}
