import type { ComponentChildren, JSX } from 'preact';
import { choicesOf } from '../lesson.js';
import { PACES, type Bench, type Pace } from './bench.js';

/** Above this number of steps, the slider seeks only on release, because seeking is slow. */
const MAX_AT_ONCE = 1_000;

/** Step, play and seek controls. A lesson is read at the reader's pace, so it cannot be played. */
export function Controls({
  bench,
  children,
}: {
  readonly bench: Bench;
  readonly children: ComponentChildren;
}): JSX.Element {
  const { lab, view } = bench;
  const stops = lab?.stops ?? [];
  const is_waiting = lab?.ahead?.yours === true || isPredicting(bench);
  return (
    <section class="controls" aria-label="Time">
      {children}
      {stops.length > 0 ? <LessonProgress bench={bench} stops={stops} /> : <Timeline bench={bench} />}
      <div>
        <button
          type="button"
          disabled={view.at <= bench.first}
          aria-keyshortcuts="ArrowLeft"
          onClick={() => bench.back()}
        >
          ◀ Back
        </button>
        <button
          type="button"
          class={`next ${is_waiting || bench.isPlaying ? '' : 'main'}`}
          aria-keyshortcuts="ArrowRight"
          onClick={() => bench.forward()}
        >
          {nextText(bench)} ▶
        </button>
        {stops.length === 0 && <Player bench={bench} />}
      </div>
    </section>
  );
}

function isPredicting({ lab }: Bench): boolean {
  return lab?.isLesson === true && choicesOf(lab.prose).length > 0;
}

function nextText(bench: Bench): string {
  const { lab, nextLesson } = bench;
  if (lab?.ahead?.yours === true) return 'Show me';
  if (isPredicting(bench)) return 'Skip';
  if (lab?.isLesson !== true || !lab.isOver) return 'Next';
  return nextLesson === undefined ? 'Keep running' : 'Next lesson';
}

function LessonProgress({
  bench,
  stops,
}: {
  readonly bench: Bench;
  readonly stops: readonly number[];
}): JSX.Element {
  const step = stops.indexOf(bench.view.at) + 1;
  return (
    <div>
      <input
        type="range"
        min={1}
        max={stops.length}
        value={step}
        aria-label="Step"
        onInput={({ currentTarget }) => bench.goTo(stops[Number(currentTarget.value) - 1] ?? 0)}
      />
      <span class="clock">
        step {step} of {stops.length}
      </span>
    </div>
  );
}

function Timeline({ bench }: { readonly bench: Bench }): JSX.Element {
  const { at, length, now_ms } = bench.view;
  const goTo = ({ currentTarget }: { readonly currentTarget: HTMLInputElement }): void =>
    bench.goTo(Number(currentTarget.value));
  return (
    <div>
      <input
        type="range"
        min={bench.first}
        max={length}
        value={at}
        aria-label={`Step ${at} of ${length}`}
        {...(length > MAX_AT_ONCE ? { onChange: goTo } : { onInput: goTo })}
      />
      <span class="clock" title="Cluster time">
        {Math.round(now_ms)} ms
      </span>
    </div>
  );
}

function Player({ bench }: { readonly bench: Bench }): JSX.Element {
  const { isPlaying } = bench;
  return (
    <>
      <button
        type="button"
        disabled={bench.lab?.ahead?.yours === true}
        aria-pressed={isPlaying}
        onClick={() => bench.play(!isPlaying)}
      >
        {isPlaying ? 'Pause' : 'Play'}
      </button>
      <select
        aria-label="Speed"
        value={bench.pace}
        onChange={({ currentTarget }) => bench.setPace(currentTarget.value as Pace)}
      >
        {Object.keys(PACES).map((pace) => (
          <option key={pace}>{pace}</option>
        ))}
      </select>
    </>
  );
}
