import type { JSX } from 'preact';
import type { Label } from '../labels.js';
import type { Names } from '../names.js';
import type { NodeView, Cell, Role } from '../node-view.js';
import type { Bench } from './bench.js';
import { styleOf, type Box } from './layout.js';

/** A card shows the end of the log, limited to this many entries. */
const MAX_SHOWN = 3;

interface NodeProps {
  readonly agent: NodeView;
  readonly bench: Bench;
  readonly box: Box;
  readonly onChoose: (() => void) | undefined;
}

/** Shows a node's role, promise and log. Clicking it opens the node's menu. */
export function NodeCard({ agent, bench, box, onChoose }: NodeProps): JSX.Element {
  const { self, part } = agent;
  const { names } = bench.view;
  const name = names.of(self);
  const broken = bench.view.violations.some((verdict) => verdict.agent === self);
  const is_wanted = ['crash', 'restart', 'pause', 'resume', 'disk', 'durable', 'timer', 'cut'].some(
    (verb) => bench.lab?.ahead?.yours === true && bench.lab.ahead.command.startsWith(`${verb} ${self}`),
  );
  return (
    <article
      class={`node placed ${part.kind} ${broken ? 'broken' : ''} ${is_wanted ? 'wanted' : ''}`}
      style={styleOf(box)}
      aria-label={`Node ${name}`}
    >
      <button type="button" aria-haspopup="dialog" disabled={onChoose === undefined} onClick={onChoose}>
        <b>Node {name}</b> <span class="part">{partText(part, names)}</span>
      </button>
      {part.kind !== 'unrecorded' && <Held agent={agent} bench={bench} />}
      <Faults agent={agent} bench={bench} />
    </article>
  );
}

/** Marks a node that is disconnected or whose disk is stalled. */
function Faults({ agent: { self }, bench }: Pick<NodeProps, 'agent' | 'bench'>): JSX.Element {
  return (
    <p class="faults">
      {bench.view.cuts.has(String(self)) && <span>disconnected</span>}
      {bench.lab?.scenario.slow.has(self) === true && <span>disk stalled</span>}
    </p>
  );
}

/** Shows a node's promise and log. */
function Held({ agent, bench }: Pick<NodeProps, 'agent' | 'bench'>): JSX.Element {
  const { self, cells, promised } = agent;
  const { names } = bench.view;
  const before = bench.view.before[self];
  const shown = cells.slice(-MAX_SHOWN);
  const is_new_promise = before !== undefined && promised?.round !== before.promised?.round;
  return (
    <>
      <p class={`promise ${is_new_promise ? 'new' : ''} ${promised?.unwritten === true ? 'unwritten' : ''}`}>
        {(bench.lesson?.precedesPromises !== true || bench.lab?.isLesson !== true) && promiseText(promised)}
      </p>
      <ol class="log" aria-label={`Log of node ${names.of(self)}`}>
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

function promiseText(promised: NodeView['promised']): string {
  if (promised === undefined) return 'no promise yet';
  return promised.unwritten ? `promised ${promised.round}, not on disk` : `promised round ${promised.round}`;
}

export function partText(part: Role, names: Names): string {
  switch (part.kind) {
    case 'leads':
      return `leads round ${part.round}`;
    case 'stands':
      return `candidate, round ${part.round}`;
    case 'follows':
      return `follows node ${names.of(part.leader)}`;
    case 'promised':
      return `waits for node ${names.of(part.leader)}`;
    case 'alone':
      return 'no leader';
    case 'down':
      return '✕ down';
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
      <small class="entry">entry {cell.entry}</small>{' '}
      <span class="value">
        {cell.kind === 'hole' ? '–' : cell.kind === 'value' ? label(cell.text) : cell.text}
      </span>
      <small class="note" aria-hidden={cell.known}>
        {cell.known ? '✓' : cell.round === undefined ? 'empty' : `round ${cell.round}`}
      </small>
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
