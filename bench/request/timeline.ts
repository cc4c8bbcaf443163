import type { Trace } from './trace.js';

/** Width of the timeline in characters. */
const WIDTH = 88;
const LABEL = 13;

/** The symbols of the timeline. */
const WORK = '█';
const FLUSH = '▒';
const WAKING = '░';

type Point = keyof Trace | 'asked' | 'answerable' | 'app_asked_ahead';
type Span = readonly [from: Point, to: Point, sign: string];

/** The busy spans of each process. Time in transit is mostly the wake-up latency of the receiver. */
const ROWS: readonly (readonly [name: string, spans: readonly Span[]])[] = [
  [
    'leader',
    [
      ['leader_reads', 'leader_asks', WORK],
      // Writes only: a read goes to the application immediately.
      ['decided', 'app_asked', WORK],
      ['leader_asks', 'app_asked_ahead', WORK],
      ['answerable', 'leader_answers', WORK],
    ],
  ],
  ['its disk', [['own_flush', 'own_flushed', FLUSH]]],
  [
    'follower',
    [
      ['follower_reads', 'follower_flush', WORK],
      ['follower_flushed', 'follower_answers', WORK],
    ],
  ],
  ['its disk', [['follower_flush', 'follower_flushed', FLUSH]]],
  ['application', [['app_reads', 'app_answers', WORK]]],
  [
    'in transit',
    [
      ['asked', 'leader_reads', WAKING],
      ['leader_asks', 'follower_reads', WAKING],
      ['follower_answers', 'leader_receives', WAKING],
      ['app_asked', 'app_reads', WAKING],
      ['app_answers', 'leader_receives_app', WAKING],
      ['leader_answers', 'answered', WAKING],
    ],
  ],
];

/** Draws a request as a text timeline with one row per process. */
export function drawTimeline(trace: Trace): string {
  const isAhead = trace.app_asked < trace.decided;
  const more = {
    asked: 0,
    answerable: Math.max(trace.leader_receives_app, trace.decided),
    app_asked_ahead: isAhead ? trace.app_asked : 0,
  };
  const us = (point: Point): number => ({ ...trace, ...more })[point];
  const column = (point: Point): number => Math.round((us(point) / trace.answered) * WIDTH);
  const lines = ROWS.flatMap(([name, spans]) => {
    const cells = Array.from({ length: WIDTH }, () => ' ');
    for (const [from, to, sign] of spans) {
      // Every nonzero span gets at least one cell.
      if (us(to) > us(from)) cells.fill(sign, column(from), Math.max(column(to), column(from) + 1));
    }
    const text = cells.slice(0, WIDTH).join('').trimEnd();
    return text === '' ? [] : [name.padEnd(LABEL) + text];
  });
  const end = `${Math.round(trace.answered)} µs`;
  return [`${''.padEnd(LABEL)}0${end.padStart(WIDTH - 1)}`, ...lines].join('\n');
}
