import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { MESSAGE_NAMES } from '../../../src/core/types/message.js';
import type { Packet } from '../network.js';
import type { Passed } from '../scenario.js';
import { nameOf } from '../scenario-text.js';
import { messageLabel } from '../describe.js';
import type { Laboratory } from '../laboratory.js';
import type { View } from '../view.js';
import { isWorkbench, type Bench, type Workbench } from './bench.js';
import { ClientCard } from './client-card.js';
import { PacketMenu, Menu, NodeMenu } from './menus.js';
import { NodeCard } from './node-card.js';
import { CLIENT, positionOf, restOf, type Point } from './layout.js';

/** The selected element, whose menu is open. */
type Chosen = { readonly kind: 'packet' | 'node'; readonly no: number } | undefined;

/** With more messages in transit, only their types are shown. */
const MAX_LABELLED = 4;

/** The same limit per link, where messages are stacked. */
const MAX_LABELLED_PER_LINK = 2;

/** Further messages on a link are shown as a count. */
const MAX_PER_LINK = 3;

/** Draws the nodes, the client and the messages in transit. */
export function Diagram({ bench }: { readonly bench: Bench }): JSX.Element {
  const [chosen, choose] = useState<Chosen>();
  const { view } = bench;
  const { length } = view.agents;
  const onChoose = isWorkbench(bench) ? choose : undefined;
  return (
    <section
      class={`diagram of-${length} ${view.packets.length > MAX_LABELLED ? 'crowded' : ''}`}
      aria-label="The cluster"
      tabIndex={-1}
    >
      <Links bench={bench} />
      {isWorkbench(bench) && <ClientCard bench={bench} />}
      {view.agents.map((agent) => (
        <NodeCard
          key={`node ${agent.self}`}
          agent={agent}
          bench={bench}
          spot={positionOf(agent.self, length)}
          onChoose={onChoose && (() => onChoose({ kind: 'node', no: agent.self }))}
        />
      ))}
      <Packets bench={bench} onChoose={onChoose && ((no) => onChoose({ kind: 'packet', no }))} />
      <Arrivals view={view} />
      {isWorkbench(bench) && chosen !== undefined && (
        <ChosenMenu bench={bench} chosen={chosen} onClose={() => choose(undefined)} />
      )}
    </section>
  );
}

interface ChosenProps {
  readonly bench: Workbench;
  readonly chosen: NonNullable<Chosen>;
  readonly onClose: () => void;
}

/** The menu of the selected element, while that element exists. */
function ChosenMenu({ bench, chosen, onClose }: ChosenProps): JSX.Element | null {
  const { nodes, network } = bench.lab.scenario;
  if (chosen.kind === 'node') {
    const node = nodes[chosen.no];
    if (node === undefined) return null;
    return (
      <Menu spot={positionOf(node.self, nodes.length)} title={`Node ${node.self}`} onClose={onClose}>
        <NodeMenu bench={bench} node={node} onDone={onClose} />
      </Menu>
    );
  }
  const packet = network.transit.find(({ no }) => chosen.no === no);
  if (packet === undefined) return null;
  const title = `${nameOf(packet.message)} to node ${packet.to}`;
  return (
    <Menu spot={restOf(packet, nodes.length)} title={title} onClose={onClose}>
      <PacketMenu bench={bench} packet={packet} onDone={onClose} />
    </Menu>
  );
}

/** Draws the links. Cut links are dashed. */
function Links({ bench }: { readonly bench: Bench }): JSX.Element {
  const { agents: nodes, packets, cuts } = bench.view;
  const lines = nodes.flatMap(({ self: a }) =>
    nodes.slice(a + 1).map(({ self: b }) => {
      const isCut = [String(a), String(b), `${a}->${b}`, `${b}->${a}`].some((link) => cuts.has(link));
      const isBusy = packets.some(({ from, to }) => (from === a && to === b) || (from === b && to === a));
      return {
        key: `${a}-${b}`,
        from: positionOf(a, nodes.length),
        to: positionOf(b, nodes.length),
        isCut,
        isBusy,
      };
    }),
  );
  const agents = (bench.lab?.scenario.clients.all ?? []).flatMap(({ at }) => (at === undefined ? [] : [at]));
  const clients = [...new Set(agents)].map((at) => ({
    key: `client-${at}`,
    from: CLIENT,
    to: positionOf(at, nodes.length),
    isCut: false,
    isBusy: true,
  }));
  return (
    <svg class="ways" viewBox="0 0 100 100" preserveAspectRatio="none" aria-hidden="true">
      {[...lines, ...clients].map(({ key, from, to, isCut, isBusy }) => (
        <line
          key={key}
          class={`${isCut ? 'cut' : isBusy ? 'busy' : ''} ${key.startsWith('client') ? 'session' : ''}`}
          x1={from.x}
          y1={from.y}
          x2={to.x}
          y2={to.y}
        />
      ))}
    </svg>
  );
}

interface PacketsProps {
  readonly bench: Bench;
  readonly onChoose: ((no: number) => void) | undefined;
}

/** Draws the messages in transit, stacked per link. */
function Packets({ bench, onChoose }: PacketsProps): JSX.Element {
  const { agents, packets: transit } = bench.view;
  const piles = new Map<string, Packet[]>();
  for (const packet of transit) {
    const route = `${packet.from}->${packet.to}`;
    piles.set(route, [...(piles.get(route) ?? []), packet]);
  }
  return (
    <ul class="packets" aria-label="Messages in transit">
      {[...piles].map(([route, packets]) => (
        <Pile key={route} packets={packets} agents={agents.length} bench={bench} onChoose={onChoose} />
      ))}
    </ul>
  );
}

function Pile({
  packets,
  agents,
  bench,
  onChoose,
}: PacketsProps & { readonly packets: readonly Packet[]; readonly agents: number }): JSX.Element | null {
  const [first] = packets;
  if (first === undefined) return null;
  const rest = restOf(first, agents);
  const { names } = bench.view;
  const shown = packets.slice(0, MAX_PER_LINK);
  const isWanted = (packet: Packet): boolean => isWorkbench(bench) && isPacketWanted(bench.lab, packet);
  return (
    <li
      class={`pile ${rest.side} ${packets.length > MAX_LABELLED_PER_LINK ? 'crowded' : ''}`}
      style={{ left: `${rest.x}%`, top: `${rest.y}%` }}
    >
      {shown.map((packet) => (
        <button
          key={packet.no}
          type="button"
          class={`packet ${nameOf(packet.message)} ${isWanted(packet) ? 'wanted' : ''}`}
          style={offsetFrom(positionOf(packet.from, agents), rest)}
          aria-haspopup="dialog"
          disabled={onChoose === undefined}
          onClick={() => onChoose?.(packet.no)}
        >
          <b>{nameOf(packet.message)}</b>{' '}
          <span class="hidden">
            from node {names.of(packet.from)} to node {names.of(packet.to)}:
          </span>{' '}
          <span class="speech">{messageLabel(packet.message, bench.label)}</span>
        </button>
      ))}
      {packets.length > shown.length && <span class="more">and {packets.length - shown.length} more</span>}
    </li>
  );
}

/** Whether the lesson is waiting for an action on this message. */
function isPacketWanted(lab: Laboratory, packet: Packet): boolean {
  const words = lab.scenario.network.selectorFor(packet);
  return ['deliver', 'drop', 'duplicate', 'hold'].some((verb) => lab.isWanted(`${verb} ${words}`));
}

/** Returns the CSS offsets that animate a message from its origin. */
function offsetFrom(other: Point, rest: Point): Record<string, string> {
  return { '--dx': `${other.x - rest.x}`, '--dy': `${other.y - rest.y}` };
}

function routeOf(one: Passed, agents: number): [Point, Point] {
  if (one.kind === 'arrived') return [restOf(one.sent, agents), positionOf(one.sent.to, agents)];
  const agent = positionOf(one.agent, agents);
  return one.kind === 'asked' ? [CLIENT, agent] : [agent, CLIENT];
}

/** Animates the messages that have just arrived. */
function Arrivals({ view }: { readonly view: View }): JSX.Element {
  const { passed, at } = view;
  const agents = view.agents.length;
  return (
    <div aria-hidden="true">
      {passed.map((one, i) => {
        const name =
          one.kind === 'arrived' ? nameOf(one.sent.message) : (MESSAGE_NAMES[one.message.type] ?? '');
        const [from, to] = routeOf(one, agents);
        return (
          <span
            key={`${at} ${i}`}
            class={`packet arriving ${name}`}
            style={{ left: `${to.x}%`, top: `${to.y}%`, ...offsetFrom(from, to) }}
          >
            <b>{name}</b>
          </span>
        );
      })}
    </div>
  );
}
