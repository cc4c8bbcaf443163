import { MESSAGE_NAMES, type PeerMessage } from '../../src/core/types/message.js';
import { settings, type Tokens } from './command.js';
import { ScenarioError } from './errors.js';
import { nameOf } from './scenario-text.js';
import type { AgentIndex } from '../../src/core/types/ids.js';

/** A message that has left its sender. */
export interface Sent {
  readonly from: AgentIndex;
  readonly to: AgentIndex;
  readonly message: PeerMessage;
}

/** A message in transit, numbered in send order. */
export interface Packet extends Sent {
  readonly no: number;
}

/** Fields that distinguish messages of the same link and type. */
const SELECTOR_FIELDS = ['entry', 'round', 'committed', 'question'] as const;

/** Holds messages in transit. They are delivered or lost only by command. */
export class Network {
  #transit: Packet[] = [];
  #sent = 0;
  /** Messages set aside with `hold` or `copy`, by name. */
  readonly #aside = new Map<string, Packet>();
  readonly #cut = new Set<string>();

  get transit(): readonly Packet[] {
    return this.#transit;
  }

  get aside(): ReadonlyMap<string, Packet> {
    return this.#aside;
  }

  /** Disconnected agents and links, in command syntax. */
  get cuts(): ReadonlySet<string> {
    return this.#cut;
  }

  /** Adds a message. Returns false if it is lost because its link is cut. */
  send(sent: Sent): boolean {
    if (this.#isCut(sent)) return false;
    this.#transit.push({ ...sent, no: ++this.#sent });
    return true;
  }

  #isCut({ from, to }: Pick<Sent, 'from' | 'to'>): boolean {
    return [`${from}->${to}`, String(from), String(to)].some((link) => this.#cut.has(link));
  }

  cut(links: Tokens): void {
    for (const link of links) this.#cut.add(link);
    this.#transit = this.#transit.filter((packet) => !this.#isCut(packet));
  }

  /** Restores the named agents or links, or all of them. */
  heal(links: Tokens): void {
    if (links.length === 0) this.#cut.clear();
    for (const link of links) this.#cut.delete(link);
  }

  /**
   * Returns the messages that match `0->1 Type key=value…`. `*` matches any agent, and `nth=2` selects the
   * second match.
   */
  matching(words: Tokens): Packet[] {
    const { nth, ...wanted } = settings(words);
    const [from, to] = (words[0] ?? '').split('->');
    if (from === undefined || to === undefined) {
      throw new ScenarioError(`"${words[0] ?? ''}" is not FROM->TO`);
    }
    const type = words.slice(1).find((word) => MESSAGE_NAMES.includes(word as never));
    const found = this.#transit.filter(
      (packet) =>
        (from === '*' || Number(from) === packet.from) &&
        (to === '*' || Number(to) === packet.to) &&
        (type === undefined || type === nameOf(packet.message)) &&
        Object.entries(wanted).every(([key, value]) => fieldOf(packet, key) === value),
    );
    const picked = nth === undefined ? found : found.slice(Number(nth) - 1, Number(nth));
    if (picked.length === 0) throw new ScenarioError(`no message in transit matches "${words.join(' ')}"`);
    return picked;
  }

  /** Returns the shortest selector that matches only this message. */
  selectorFor(packet: Packet): string {
    let words = [`${packet.from}->${packet.to}`, nameOf(packet.message)];
    let rivals = this.matching(words);
    for (const key of SELECTOR_FIELDS) {
      const more = [...words, `${key}=${fieldOf(packet, key)}`];
      const left = rivals.filter((rival) => fieldOf(rival, key) === fieldOf(packet, key));
      if (left.length === rivals.length) continue;
      words = more;
      rivals = left;
    }
    const nth = rivals.findIndex(({ no }) => no === packet.no);
    return [...words, ...(rivals.length > 1 ? [`nth=${nth + 1}`] : [])].join(' ');
  }

  remove(packet: Packet): void {
    this.#transit = this.#transit.filter((other) => other !== packet);
  }

  drop(words: Tokens): void {
    const lost = words[0] === 'all' ? this.#transit : this.matching(words);
    this.#transit = this.#transit.filter((packet) => !lost.includes(packet));
  }

  duplicate(words: Tokens): void {
    for (const packet of this.matching(words)) this.#transit.push({ ...packet, no: ++this.#sent });
  }

  /** Sets a message aside. `hold 0->1 Type as NAME` removes it from the network; `copy` does not. */
  keep(words: Tokens, takes: boolean): void {
    const name = words[words.indexOf('as') + 1];
    const [packet] = this.matching(words.slice(0, words.indexOf('as')));
    if (name === undefined || packet === undefined) throw new ScenarioError('expected "… as NAME"');
    this.#aside.set(name, packet);
    if (takes) this.remove(packet);
  }
}

function fieldOf({ message }: Sent, key: string): string {
  return String((message as unknown as Record<string, unknown>)[key]);
}
