import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { MessageType } from '../../../src/core/types/message.js';
import { nameOf } from '../scenario-text.js';
import { isWorkbench, type Bench, type Workbench } from './bench.js';
import { ClientCard } from './client-card.js';
import { arrowBetween, stageFor, styleOf, type Point, type Stage } from './layout.js';
import { PacketMenu, Menu, NodeMenu } from './menus.js';
import { Arrivals, Messages, pilesOf, type Pile } from './messages.js';
import { NodeCard } from './node-card.js';

/** The selected element, whose menu is open. */
type Selected = { readonly kind: 'packet' | 'node'; readonly no: number } | undefined;

/** Draws the nodes, the clients and the messages in transit. */
export function Diagram({ bench }: { readonly bench: Bench }): JSX.Element {
  const [selected, select] = useState<Selected>();
  const { agents } = bench.view;
  const stage = stageFor(agents.length, useIsNarrow());
  const piles = pilesOf(bench, stage);
  const onSelect = isWorkbench(bench) ? select : undefined;
  return (
    <section
      class="diagram"
      style={{ '--stage-width': `${stage.width}`, '--stage-height': `${stage.height}` }}
      aria-label="The cluster"
      tabIndex={-1}
    >
      <div class="stage">
        <svg class="links" viewBox={`0 0 ${stage.width} ${stage.height}`} aria-hidden="true">
          <marker
            id="head"
            viewBox="0 0 10 10"
            refX="8"
            refY="5"
            markerWidth="7"
            markerHeight="7"
            orient="auto"
          >
            <path d="M0 0 10 5 0 10z" />
          </marker>
          <Links bench={bench} stage={stage} piles={piles} />
          {isWorkbench(bench) && <ClientLinks bench={bench} stage={stage} />}
          {piles.map(({ arrow, slips }, i) => (
            <Line key={i} points={arrow} kind={slips.every(({ is_lost }) => is_lost) ? 'lost' : 'arrow'} />
          ))}
        </svg>
        {isWorkbench(bench) && <ClientCard bench={bench} box={stage.clients} />}
        <Legend bench={bench} stage={stage} />
        {agents.map((agent) => (
          <NodeCard
            key={`node ${agent.self}`}
            agent={agent}
            bench={bench}
            box={stage.nodes[agent.self] ?? stage.legend}
            onChoose={onSelect && (() => onSelect({ kind: 'node', no: agent.self }))}
          />
        ))}
        <Messages
          bench={bench}
          stage={stage}
          piles={piles}
          onChoose={onSelect && ((no) => onSelect({ kind: 'packet', no }))}
        />
        <Arrivals bench={bench} stage={stage} />
        {isWorkbench(bench) && selected !== undefined && (
          <SelectedMenu {...{ bench, stage, piles, selected }} onClose={() => select(undefined)} />
        )}
      </div>
    </section>
  );
}

/** The same condition selects the narrow layout in the stylesheet. */
const NARROW = matchMedia('(max-width: 36rem)');

function useIsNarrow(): boolean {
  const [is_narrow, setNarrow] = useState(NARROW.matches);
  useEffect(() => {
    const update = (): void => setNarrow(NARROW.matches);
    NARROW.addEventListener('change', update);
    // The window may have been resized since the first render.
    update();
    return () => NARROW.removeEventListener('change', update);
  }, []);
  return is_narrow;
}

interface StageProps<Kind extends Bench = Bench> {
  readonly bench: Kind;
  readonly stage: Stage;
}

interface SelectedProps extends StageProps<Workbench> {
  readonly piles: readonly Pile[];
  readonly selected: NonNullable<Selected>;
  readonly onClose: () => void;
}

/** The menu of the selected element, while that element exists. */
function SelectedMenu({ bench, stage, piles, selected, onClose }: SelectedProps): JSX.Element | null {
  const { nodes, network } = bench.lab.scenario;
  const inPercent = ({ x, y }: Point): Point => ({ x: (100 * x) / stage.width, y: (100 * y) / stage.height });
  if (selected.kind === 'node') {
    const node = nodes[selected.no];
    const box = stage.nodes[selected.no];
    if (node === undefined || box === undefined) return null;
    return (
      <Menu spot={inPercent(box)} title={`Node ${node.self}`} onClose={onClose}>
        <NodeMenu bench={bench} node={node} onDone={onClose} />
      </Menu>
    );
  }
  const packet = network.transit.find(({ no }) => selected.no === no);
  const pile = piles.find(({ slips }) => slips.some((slip) => slip.packet === packet));
  if (packet === undefined || pile === undefined) return null;
  const title = `${nameOf(packet.message)} to node ${packet.to}`;
  return (
    <Menu spot={inPercent(pile.label)} title={title} onClose={onClose}>
      <PacketMenu bench={bench} packet={packet} onDone={onClose} />
    </Menu>
  );
}

function Line({ points, kind }: { readonly points: readonly Point[]; readonly kind: string }): JSX.Element {
  return <polyline class={kind} points={points.map(({ x, y }) => `${x},${y}`).join(' ')} />;
}

/** Draws the links that are idle or cut. A disconnected node has none. */
function Links({ bench, stage, piles }: StageProps & { readonly piles: readonly Pile[] }): JSX.Element {
  const { cuts } = bench.view;
  const busy = piles.flatMap(({ slips }) => slips.map(({ from, to }) => `${from}->${to}`));
  const lines = stage.nodes.flatMap((one, a) =>
    stage.nodes.slice(0, a).map((other, b) => {
      const directions = [`${a}->${b}`, `${b}->${a}`];
      const is_cut = directions.some((link) => cuts.has(link));
      const is_busy = directions.some((link) => busy.includes(link));
      if (cuts.has(String(a)) || cuts.has(String(b)) || (is_busy && !is_cut)) return null;
      return <Line key={`${a}-${b}`} points={arrowBetween(one, other)} kind={is_cut ? 'cut' : 'idle'} />;
    }),
  );
  return <>{lines}</>;
}

/** Draws an arrow for each client that has sent or received a message in the last step. */
function ClientLinks({ bench, stage }: StageProps): JSX.Element {
  const exchanges = bench.view.passed.filter((one) => one.kind !== 'arrived');
  const lines = exchanges.map(({ client, agent, kind, message }, i) => {
    const node = stage.nodes[agent];
    const is_last = !exchanges.slice(i + 1).some((later) => later.client === client);
    if (node === undefined || !is_last || message.type === MessageType.ClientConn) return null;
    const points = kind === 'asked' ? arrowBetween(stage.clients, node) : arrowBetween(node, stage.clients);
    return <Line key={client} points={points} kind="arrow session" />;
  });
  return <>{lines}</>;
}

/** Explains the kinds of log entry that the diagram currently shows. */
function Legend({ bench, stage }: StageProps): JSX.Element {
  const cells = bench.view.agents.flatMap((agent) => agent.cells).filter(({ kind }) => kind !== 'hole');
  return (
    <ul class="legend placed" style={styleOf(stage.legend)} aria-label="Legend">
      {cells.some(({ known, unwritten }) => !known && !unwritten) && (
        <li>
          <span class="swatch" /> accepted, on disk
        </li>
      )}
      {cells.some(({ known }) => known) && (
        <li>
          <span class="swatch known">✓</span> known to be chosen
        </li>
      )}
      {cells.some(({ unwritten }) => unwritten) && (
        <li>
          <span class="swatch unwritten" /> not on disk
        </li>
      )}
    </ul>
  );
}
