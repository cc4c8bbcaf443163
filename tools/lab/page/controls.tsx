import type { JSX } from 'preact';
import { PACES, type Bench, type Pace } from './bench.js';

/** Above this number of steps, the slider seeks only on release, because seeking is slow. */
const MAX_AT_ONCE = 1_000;

/** Step, play and seek controls. */
export function Controls({ bench }: { readonly bench: Bench }): JSX.Element {
  const { lab, view, isPlaying } = bench;
  const is_yours = lab?.ahead?.yours === true;
  const steps = view.length;
  const goTo = ({ currentTarget }: { readonly currentTarget: HTMLInputElement }): void =>
    bench.goTo(Number(currentTarget.value));
  const first = lab === undefined ? 0 : 1;
  return (
    <section class="controls" aria-label="Time">
      <button
        type="button"
        disabled={view.at <= first}
        aria-keyshortcuts="ArrowLeft"
        onClick={() => bench.back()}
      >
        ◀ Back
      </button>
      <button
        type="button"
        class={is_yours || isPlaying ? '' : 'main'}
        disabled={is_yours}
        aria-keyshortcuts="ArrowRight"
        onClick={() => bench.forward()}
      >
        Next ▶
      </button>
      <button
        type="button"
        disabled={is_yours}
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
      <input
        type="range"
        min={first}
        max={steps}
        value={view.at}
        aria-label={`Step ${view.at} of ${steps}`}
        {...(steps > MAX_AT_ONCE ? { onChange: goTo } : { onInput: goTo })}
      />
      <span class="clock" title="Cluster time">
        {Math.round(view.now_ms)} ms
      </span>
    </section>
  );
}
