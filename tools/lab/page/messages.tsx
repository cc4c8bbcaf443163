import type { JSX } from 'preact';
import { contentOf } from '../describe.js';
import type { Laboratory } from '../laboratory.js';
import type { Packet } from '../network.js';
import { nameOf } from '../scenario-text.js';
import { isWorkbench, type Bench } from './bench.js';
import { place, styleOf, type Placed, type Point, type Stage } from './layout.js';

/** With more messages than this, only their types and rounds are shown. */
const MAX_DETAILED = 6;

/** Further messages on a link are shown as a count. */
const MAX_PER_LINK = 3;

/** The size of a message on the stage, which must match the stylesheet. */
const WIDTH = 218;
const LINE_HEIGHT = 16;
const PADDING = 11;

/** The label of a message. */
interface Slip {
  readonly from: number;
  readonly to: number;
  readonly title: string;
  readonly content: readonly string[];
  /** Undefined for a request to fetch entries, which uses a stream instead of a message. */
  readonly packet?: Packet;
  readonly is_lost?: boolean;
}

/** The messages on one link in one direction, and their place. */
export interface Pile extends Placed {
  readonly slips: readonly Slip[];
  readonly hidden: number;
}

/** Returns the messages in transit, those that a running node has just missed, and the open fetches. */
function slipsOf({ view, label }: Bench): Slip[] {
  const lost = view.lost.filter(({ to }) => view.agents[to]?.part.kind !== 'down');
  const packets = [...lost, ...view.packets];
  const messages = packets.map((packet) => ({
    from: packet.from,
    to: packet.to,
    title: nameOf(packet.message),
    content: packets.length > MAX_DETAILED ? [] : contentOf(packet.message, label),
    packet,
    is_lost: lost.includes(packet),
  }));
  const fetches = view.agents.flatMap(({ self, source, committed }) =>
    source === undefined
      ? []
      : [{ from: self, to: source, title: 'Fetch', content: [`from entry ${committed} on`] }],
  );
  return [...messages, ...fetches];
}

export function pilesOf(bench: Bench, stage: Stage): Pile[] {
  const links = new Map<string, Slip[]>();
  for (const slip of slipsOf(bench)) {
    const link = `${slip.from}->${slip.to}`;
    links.set(link, [...(links.get(link) ?? []), slip]);
  }
  const routes = [...links.values()].flatMap((all) => {
    const from = stage.nodes[all[0]?.from ?? -1];
    const to = stage.nodes[all[0]?.to ?? -1];
    if (from === undefined || to === undefined) return [];
    const slips = all.slice(0, MAX_PER_LINK);
    const hidden = all.length - slips.length;
    const lines = slips.reduce((sum, { content }) => sum + 1 + content.length, hidden > 0 ? 1 : 0);
    const label = { width: WIDTH, height: lines * LINE_HEIGHT + slips.length * PADDING };
    return [{ from, to, label, slips, hidden }];
  });
  return place(stage, routes);
}

interface MessagesProps {
  readonly bench: Bench;
  readonly stage: Stage;
  readonly piles: readonly Pile[];
  readonly onChoose: ((no: number) => void) | undefined;
}

/** Draws the labels of the messages, stacked per link. */
export function Messages({ bench, stage, piles, onChoose }: MessagesProps): JSX.Element {
  return (
    <ul class="packets" aria-label="Messages in transit">
      {piles.map(({ slips, hidden, label }) => (
        <li key={`${slips[0]?.from}->${slips[0]?.to}`} class="pile placed" style={styleOf(label)}>
          {slips.map((slip) => (
            <MessageSlip
              key={slip.packet?.no}
              bench={bench}
              slip={slip}
              offset={offsetFrom(stage.nodes[slip.from] ?? label, label)}
              onChoose={onChoose}
            />
          ))}
          {hidden > 0 && <span class="more">and {hidden} more</span>}
        </li>
      ))}
    </ul>
  );
}

interface SlipProps extends Pick<MessagesProps, 'bench' | 'onChoose'> {
  readonly slip: Slip;
  readonly offset: Record<string, string>;
}

function MessageSlip({ bench, slip, offset, onChoose }: SlipProps): JSX.Element {
  const { title, content, packet, is_lost = false } = slip;
  const from = bench.view.names.of(slip.from);
  const to = bench.view.names.of(slip.to);
  const is_in_transit = packet !== undefined && !is_lost;
  const is_wanted = is_in_transit && isWorkbench(bench) && isPacketWanted(bench.lab, packet);
  return (
    <button
      type="button"
      class={`packet ${title} ${is_lost ? 'lost' : ''} ${is_wanted ? 'wanted' : ''}`}
      style={offset}
      aria-haspopup="dialog"
      disabled={onChoose === undefined || !is_in_transit}
      onClick={() => packet && onChoose?.(packet.no)}
    >
      <span class="route" aria-hidden="true">
        {is_lost ? 'lost' : `${from}→${to}`}
      </span>
      <b>{title}</b>{' '}
      <span class="hidden">
        from node {from} to node {to}
        {is_lost && ', lost'}:
      </span>{' '}
      <span class="round">{packet && `round ${packet.message.round}`}</span>{' '}
      {content.map((line) => (
        <span key={line} class="content">
          {line}{' '}
        </span>
      ))}
    </button>
  );
}

/** Whether the lesson is waiting for an action on this message. */
function isPacketWanted(lab: Laboratory, packet: Packet): boolean {
  const words = lab.scenario.network.selectorFor(packet);
  return ['deliver', 'drop', 'duplicate', 'hold'].some((verb) => lab.isWanted(`${verb} ${words}`));
}

/** Returns the CSS offsets that animate a message from its origin. */
function offsetFrom(origin: Point, rest: Point): Record<string, string> {
  return { '--dx': `${origin.x - rest.x}`, '--dy': `${origin.y - rest.y}` };
}

/** Animates the messages that have just arrived, from the middle of their links. */
export function Arrivals({ bench, stage }: Pick<MessagesProps, 'bench' | 'stage'>): JSX.Element {
  const { passed, at } = bench.view;
  return (
    <div aria-hidden="true">
      {passed.map((one, i) => {
        if (one.kind !== 'arrived') return null;
        const from = stage.nodes[one.sent.from];
        const to = stage.nodes[one.sent.to];
        if (from === undefined || to === undefined) return null;
        const middle = { x: (from.x + to.x) / 2, y: (from.y + to.y) / 2 };
        const name = nameOf(one.sent.message);
        return (
          <b
            key={`${at} ${i}`}
            class={`arriving ${name}`}
            style={{ ...styleOf(to), ...offsetFrom(middle, to) }}
          >
            {name}
          </b>
        );
      })}
    </div>
  );
}
