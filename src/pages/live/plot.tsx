import type { JSX, TargetedKeyboardEvent, TargetedPointerEvent } from 'preact';
import { useContext } from 'preact/hooks';
import { useAgo, ViewAge } from './age.js';

type Figures = readonly (number | null)[];

interface Line {
  readonly name: string;
  readonly values: Figures;
  /** `strong` also fills the area below the line. */
  readonly style: 'strong' | 'plain' | 'faint';
}

export interface PlotProps {
  readonly title: string;
  readonly lines: readonly Line[];
  readonly format: (value: number) => string;
  /** `powers` is a logarithmic scale. */
  readonly scale: 'linear' | 'powers';
  /** Ages in seconds of the events to mark. */
  readonly marks: readonly number[];
  /** Age of the selected second, shared by all plots; undefined for the latest. */
  readonly cursor: number | undefined;
  readonly onCursor: (ago_s: number | undefined) => void;
}

const WIDTH = 600;
const HEIGHT = 150;

/** Rounds up to 1, 2 or 5 times a power of ten. */
function roundUp(value: number): number {
  const power = 10 ** Math.floor(Math.log10(value));
  return ([1, 2, 5].find((step) => step * power >= value) ?? 10) * power;
}

interface Scale {
  readonly yOf: (value: number) => number;
  readonly ticks: readonly number[];
}

function scaleFor(lines: readonly Line[], scale: PlotProps['scale']): Scale {
  const values = lines.flatMap((line) =>
    line.values.filter((value) => value !== null && value > 0),
  ) as number[];
  const most = values.reduce((a, b) => Math.max(a, b), 0);
  if (most === 0 && scale === 'powers') return { yOf: () => HEIGHT, ticks: [] };
  if (scale === 'linear') {
    const top = roundUp(Math.max(most, 10));
    return { yOf: (value) => HEIGHT * (1 - value / top), ticks: [top / 2, top] };
  }
  const least = values.reduce((a, b) => Math.min(a, b), most);
  const low = Math.floor(Math.log10(least));
  const high = Math.max(low + 1, Math.ceil(Math.log10(most)));
  const yOf = (value: number): number =>
    HEIGHT * (1 - (Math.log10(Math.max(value, 10 ** low)) - low) / (high - low));
  return { yOf, ticks: Array.from({ length: high - low }, (_, i) => 10 ** (low + 1 + i)) };
}

/** Builds an SVG path with gaps for missing samples. */
function pathOf(values: Figures, yOf: Scale['yOf'], is_filled: boolean): string {
  const xOf = (place: number): string => ((WIDTH * (place + 0.5)) / values.length).toFixed(1);
  let path = '';
  let start: number | undefined;
  const close = (end: number): void => {
    if (start !== undefined && is_filled) path += `V${HEIGHT}H${xOf(start)}Z`;
    else if (start === end) path += 'h0.1';
    start = undefined;
  };
  for (const [place, value] of values.entries()) {
    if (value === null) close(place - 1);
    else {
      path += `${start === undefined ? 'M' : 'L'}${xOf(place)} ${yOf(value).toFixed(1)}`;
      start ??= place;
    }
  }
  close(values.length - 1);
  return path;
}

type DrawingProps = Pick<PlotProps, 'lines' | 'marks' | 'cursor' | 'format'> & { readonly scale: Scale };

/** The graphics of a plot. Screen readers get the same values as text from `Plot`. */
function Drawing({ lines, scale: { yOf, ticks }, marks, cursor, format }: DrawingProps): JSX.Element {
  const length = lines[0]?.values.length ?? 1;
  const xOf = (ago_s: number): number => (WIDTH * (length - 0.5 - ago_s)) / length;
  return (
    <>
      <svg viewBox={`0 0 ${WIDTH} ${HEIGHT}`} preserveAspectRatio="none" aria-hidden="true">
        {ticks.map((tick) => (
          <line key={tick} class="tick" x1="0" x2={WIDTH} y1={yOf(tick)} y2={yOf(tick)} />
        ))}
        {marks.map((ago_s, i) => (
          <line key={i} class="mark" x1={xOf(ago_s)} x2={xOf(ago_s)} y1="0" y2={HEIGHT} />
        ))}
        {lines.map(({ name, values, style }) => (
          <g key={name} class={style}>
            {style === 'strong' && <path class="fill" d={pathOf(values, yOf, true)} />}
            <path class="line" d={pathOf(values, yOf, false)} />
          </g>
        ))}
        {cursor !== undefined && <line class="cursor" x1={xOf(cursor)} x2={xOf(cursor)} y1="0" y2={HEIGHT} />}
      </svg>
      <svg class="labels" aria-hidden="true">
        {ticks.map((tick) => (
          <text key={tick} x="2" y={`${(yOf(tick) / HEIGHT) * 100}%`} dy="1em">
            {format(tick)}
          </text>
        ))}
      </svg>
    </>
  );
}

/**
 * A line chart of the last minutes. The pointer or arrow keys select a second, whose values appear as text.
 */
export function Plot({ title, lines, format, scale, marks, cursor, onCursor }: PlotProps): JSX.Element {
  const length = lines[0]?.values.length ?? 1;
  const place = length - 1 - (cursor ?? 0);
  const figures = lines.map(({ name, values }) => {
    const value = values[place] ?? null;
    return { name, text: value === null ? '–' : format(value) };
  });
  const ago = useAgo();
  const is_current = useContext(ViewAge) === 0;
  const when = is_current && cursor !== undefined ? `${cursor} s ago` : ago(1000 * (cursor ?? 0));
  const point = (event: TargetedPointerEvent<HTMLElement>): void => {
    const { left, width } = event.currentTarget.getBoundingClientRect();
    const share = (event.clientX - left) / width;
    onCursor(Math.min(length - 1, Math.max(0, Math.round((1 - share) * length - 0.5))));
  };
  const step = (event: TargetedKeyboardEvent<HTMLElement>): void => {
    const steps = { ArrowLeft: 1, ArrowRight: -1, PageUp: 30, PageDown: -30, Home: length, End: -length };
    const by = steps[event.key as keyof typeof steps] as number | undefined;
    if (by === undefined) return;
    event.preventDefault();
    onCursor(Math.min(length - 1, Math.max(0, (cursor ?? 0) + by)));
  };
  return (
    <figure class="plot">
      <figcaption>
        <h2>{title}</h2>
        <p class="figures">
          {figures.map(({ name, text }, i) => (
            <span key={name} class={`figure ${lines[i]?.style ?? ''}`}>
              <b>{text}</b> {name}
            </span>
          ))}
          <span class="quiet">{when}</span>
        </p>
      </figcaption>
      <div
        class="area"
        role="slider"
        tabIndex={0}
        aria-label={`${title}, by second`}
        aria-valuemin={-length + 1}
        aria-valuemax={0}
        aria-valuenow={-(cursor ?? 0)}
        aria-valuetext={`${when}: ${figures.map(({ name, text }) => `${text} ${name}`).join(', ')}`}
        onPointerMove={point}
        onPointerDown={point}
        onPointerLeave={() => onCursor(undefined)}
        onBlur={() => onCursor(undefined)}
        onKeyDown={step}
      >
        <Drawing lines={lines} scale={scaleFor(lines, scale)} marks={marks} cursor={cursor} format={format} />
      </div>
      <p class="axis quiet" aria-hidden="true">
        <span>{ago(1000 * length)}</span>
        <span>{ago(0)}</span>
      </p>
    </figure>
  );
}
