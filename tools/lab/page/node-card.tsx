import type { JSX } from 'preact';
import type { Label } from '../labels.js';
import type { Names } from '../names.js';
import type { NodeView, Cell, Role } from '../node-view.js';
import type { Bench } from './bench.js';
import type { Point } from './layout.js';

/** A card shows the end of the log, limited to this many entries and about this many characters. */
const MAX_SHOWN = 4;
const MAX_SHOWN_LENGTH = 12;

/** Characters that fit into one cell. */
const MAX_CELL_LENGTH = 8;

interface NodeProps {
  readonly agent: NodeView;
  readonly bench: Bench;
  readonly spot: Point;
  readonly onChoose: (() => void) | undefined;
}

/** Shows a node's role, promise and log. Clicking it opens the node's menu. */
export function NodeCard({ agent, bench, spot, onChoose }: NodeProps): JSX.Element {
  const { self, part } = agent;
  const { names } = bench.view;
  const name = names.of(self);
  const broken = bench.view.violations.some((verdict) => verdict.agent === self);
  const is_wanted = ['crash', 'restart', 'pause', 'resume', 'disk', 'durable', 'timer', 'cut'].some(
    (verb) => bench.lab?.ahead?.yours === true && bench.lab.ahead.command.startsWith(`${verb} ${self}`),
  );
  return (
    <article
      class={`node ${part.kind} ${broken ? 'broken' : ''} ${is_wanted ? 'wanted' : ''}`}
      style={{ left: `${spot.x}%`, top: `${spot.y}%` }}
      aria-label={`Node ${name}`}
    >
      <button type="button" aria-haspopup="dialog" disabled={onChoose === undefined} onClick={onChoose}>
        <b>Node {name}</b> <span class="part">{partText(part, names)}</span>
      </button>
      {part.kind !== 'unrecorded' && <Held agent={agent} bench={bench} />}
    </article>
  );
}

/** Shows a node's promise and log. */
function Held({ agent, bench }: Pick<NodeProps, 'agent' | 'bench'>): JSX.Element {
  const { self, cells, promised } = agent;
  const { names } = bench.view;
  const before = bench.view.before[self];
  const shown = lastOf(cells, bench.label);
  const is_new_promise = promised !== undefined && promised.round !== before?.promised?.round;
  return (
    <>
      <p class={`promise ${is_new_promise ? 'new' : ''} ${promised?.unwritten === true ? 'unwritten' : ''}`}>
        {promised === undefined ? 'no promise yet' : `promised round ${promised.round}`}
        {promised !== undefined && <span class="whom"> to node {names.of(promised.owner)}</span>}
      </p>
      <ol class="log" aria-label={`Log of node ${names.of(self)}`}>
        {cells.length > shown.length && <li class="more">…</li>}
        {shown.map((cell) => (
          <CellBox
            key={cell.entry}
            cell={cell}
            label={bench.label}
            before={before?.cells.find(({ entry }) => entry === cell.entry)}
          />
        ))}
        {cells.length === 0 && <li class="empty">empty log</li>}
      </ol>
    </>
  );
}

/** Returns the last cells that fit, but at least one. */
function lastOf(cells: readonly Cell[], label: Label): readonly Cell[] {
  const last = cells.slice(-MAX_SHOWN);
  const lengthOf = ({ text }: Cell): number => Math.min(label(text).length, MAX_CELL_LENGTH);
  while (last.length > 1 && last.reduce((sum, cell) => sum + lengthOf(cell), 0) > MAX_SHOWN_LENGTH) {
    last.shift();
  }
  return last;
}

export function partText(part: Role, names: Names): string {
  switch (part.kind) {
    case 'leads':
      return 'leader';
    case 'stands':
      return 'candidate';
    case 'follows':
      return `follows ${names.of(part.leader)}`;
    case 'promised':
      return `promised to ${names.of(part.leader)}`;
    case 'alone':
      return 'no leader';
    case 'down':
      return 'down';
    case 'paused':
      return 'paused';
    case 'unrecorded':
      return 'not recorded';
  }
}

/** Shows one log entry. Equal values have the same colour everywhere. */
export function CellBox({
  cell,
  label,
  before,
}: {
  readonly cell: Cell;
  readonly label: Label;
  readonly before: Cell | undefined;
}): JSX.Element {
  const is_new = JSON.stringify(cell) !== JSON.stringify(before);
  const state = cell.known ? 'known chosen' : cell.kind === 'hole' ? 'hole' : 'accepted';
  return (
    <li
      class={`cell ${cell.kind} ${cell.known ? 'known' : ''} ${cell.unwritten ? 'unwritten' : ''} ${is_new ? 'new' : ''} ${cell.kind === 'value' ? `hue-${hueOf(cell.text)}` : ''}`}
      title={titleOf(cell)}
    >
      <span class="hidden">entry {cell.entry}: </span>
      <span class="value">
        {cell.kind === 'hole' ? '–' : cell.kind === 'value' ? label(cell.text) : cell.text}
      </span>
      <span class="hidden">
        , {state}
        {cell.unwritten ? ', not yet on disk' : ''}
      </span>
    </li>
  );
}

function titleOf({ entry, kind, known, round, unwritten, text }: Cell): string {
  if (kind === 'hole') return `entry ${entry}: nothing was accepted here`;
  const at = round === undefined ? '' : `, accepted at round ${round}`;
  return `entry ${entry}: ${text}${at}${known ? ', known chosen' : ''}${unwritten ? ', not yet on disk' : ''}`;
}

const HUES = 6;

/** Colours are assigned in order of first appearance, so that recent values differ. */
const hues = new Map<string, number>();

function hueOf(text: string): number {
  const hue = hues.get(text) ?? hues.size % HUES;
  hues.set(text, hue);
  return hue;
}
