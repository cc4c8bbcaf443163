import type { Address } from '../../../../src/core/types/address.js';
import type { AgentIndex, Entry } from '../../../../src/core/types/ids.js';
import { MAX_DATAGRAM_BYTES } from '../../../../src/core/types/limits.js';
import type { Membership } from '../../../../src/core/types/membership.js';
import type { Greeting } from '../../../../src/core/types/message.js';
import type { AppReport } from '../../../../src/cluster/members/peer-state.js';
import type { Counters } from '../report/counters.js';
import { mustHold } from '../report/failure.js';
import { Links, Pipe } from './links.js';
import { CALM_NETWORK, type LinksPlan, type NetworkPlan } from './plan.js';
import type { Random } from './random.js';
import type { Schedule } from './schedule.js';
import type { PeerState } from '../../../../src/cluster/members/peer-state.js';
import { NO_FIREWALL, type Transport } from './link-checks.js';

/** A network endpoint. Nodes are 0, 1, …; clients start at FIRST_CLIENT_HOST. */
export type Host = number;
export const FIRST_CLIENT_HOST = 100;

/** The greeting that a node sends to all peers once per heartbeat interval. */
export interface PeerGreeting {
  /** Set if the plan has a tiebreaker. */
  readonly pair?: Pick<PeerState, 'tiebreaker' | 'ineligible'>;
  readonly committed: Entry;
  readonly membership: Membership;
  readonly journal: string;
  /** The greeting's number, and the last number that its sender has received from each machine. */
  readonly count: number;
  readonly heard: ReadonlyMap<number, number>;
  /** Its application report, if versions change. */
  readonly app?: AppReport & Pick<Greeting, 'unfit' | 'unfit_code'>;
}

/** The network interface of a machine. */
export interface Listener {
  /** Whether a process listens, even a paused one. */
  readonly listens: boolean;
  /** Accepts a connection from a client or a peer; false if no process listens. */
  accept(end: StreamEnd): boolean;
  receive(source: Address, datagram: Buffer): void;
  /** Delivers a peer's greeting. */
  onGreeting(from: AgentIndex, greeting: PeerGreeting): void;
  /** Delivers a peer's clock reading. */
  onClockReading(from: AgentIndex, reading: Pick<Greeting, 'time_ms' | 'later'>): void;
  /** The digests of `count` responses from `first` on; undefined if no process is running. */
  digests(first: Entry, count: number): string | undefined;
  /** Its application's response to an entry; undefined if the node has none, or does not reply. */
  responseTo(entry: Entry): string | undefined;
  /**
   * Whether its application has responded to this entry or a later one; undefined if the node does not reply.
   */
  hasResponded(entry: Entry): boolean | undefined;
}

/** Old datagrams kept per link for replay. */
const REMEMBERED_DATAGRAMS = 64;

/** Retry interval of a blocked stream, as with TCP. */
const STREAM_RETRY_MS = 100;

/** The simulated network: partitions, and the loss, delay and duplication of datagrams and streams. */
export class Network {
  /** The number of greetings so far, with which the senders number them. */
  greetings = 0;
  /** The machines by index. Clients accept no connections. */
  machines: readonly Listener[] = [];
  /** Applies between the founding members, in addition to the cuts. */
  firewall = NO_FIREWALL;
  /** If set, these determine the delay and the loss between the machines. */
  readonly links: Links | undefined;
  #conditions: NetworkPlan;
  /** Number of active cuts per directed link. */
  readonly #cuts = new Map<number, number>();
  readonly #old = new Map<number, Buffer[]>();

  constructor(
    private readonly schedule: Schedule,
    private readonly random: Random,
    private readonly counters: Counters,
    private readonly nodes: number,
    conditions: NetworkPlan,
    links?: LinksPlan,
  ) {
    this.links = links && new Links(links, schedule, random, (from, to) => this.isCut(from, to));
    this.#conditions = conditions;
  }

  isCut(from: Host, to: Host, transport: Transport = 'tcp'): boolean {
    if (from < this.nodes && to < this.nodes && this.firewall(from, to, transport)) return true;
    return (this.#cuts.get(link(from, to)) ?? 0) > 0;
  }

  cut(from: Host, to: Host): void {
    this.#cuts.set(link(from, to), (this.#cuts.get(link(from, to)) ?? 0) + 1);
  }

  restore(from: Host, to: Host): void {
    const cuts = (this.#cuts.get(link(from, to)) ?? 0) - 1;
    if (cuts > 0) this.#cuts.set(link(from, to), cuts);
    else this.#cuts.delete(link(from, to));
  }

  /** Makes every link connected and reliable, and fast unless it has a rate. */
  heal(): void {
    this.links?.heal();
    this.firewall = NO_FIREWALL;
    this.#cuts.clear();
    this.#old.clear();
    this.#conditions = CALM_NETWORK;
  }

  delay_ms(): number {
    const { spike, spike_ms, least_ms, most_ms } = this.#conditions;
    if (spike > 0 && this.random.chance(spike)) return this.random.between(least_ms, spike_ms + least_ms);
    return this.random.between(least_ms, most_ms);
  }

  /** Delivers a datagram after a delay: once, twice or never, and possibly followed by an old one. */
  send(from: Host, to: Host, datagram: Buffer, deliver: (datagram: Buffer) => void): void {
    const { loss, duplicate, replay } = this.#conditions;
    mustHold(datagram.length <= MAX_DATAGRAM_BYTES, 'wire', () => `a datagram has ${datagram.length} bytes`);
    this.counters.add('datagrams');
    if (this.isCut(from, to, 'udp')) return this.counters.add('fault: datagram cut off');
    if (loss > 0 && this.random.chance(loss)) return this.counters.add('fault: datagram lost');
    this.#carry(from, to, datagram, deliver);
    if (duplicate > 0 && this.random.chance(duplicate)) {
      this.counters.add('fault: datagram duplicated');
      this.#carry(from, to, datagram, deliver);
    }
    if (replay === 0) return;
    const old = this.#old.get(link(from, to)) ?? [];
    if (old.length > 0 && this.random.chance(replay)) {
      this.counters.add('fault: old datagram replayed');
      this.#carry(from, to, this.random.pick(old), deliver);
    }
    if (old.length < REMEMBERED_DATAGRAMS) old.push(datagram);
    else old[this.random.below(REMEMBERED_DATAGRAMS)] = datagram;
    this.#old.set(link(from, to), old);
  }

  /**
   * Delivers a large message over the TCP connection between two agents: exactly once, unless the link is cut
   * meanwhile.
   */
  stream(from: Host, to: Host, message: Buffer, deliver: (message: Buffer) => void): void {
    this.counters.add('large messages');
    if (this.isCut(from, to) || this.isCut(to, from)) {
      return this.counters.add('fault: large message cut off');
    }
    this.#carry(from, to, message, deliver, 'tcp');
  }

  #carry(
    from: Host,
    to: Host,
    datagram: Buffer,
    deliver: (datagram: Buffer) => void,
    transport: Transport = 'udp',
  ): void {
    const late_ms = this.#conditions.late_links[from * this.nodes + to] ?? 0;
    const delay_ms = this.links ? this.links.transitOf(from, to, datagram.length) : this.delay_ms() + late_ms;
    if (delay_ms === undefined) return this.counters.add('fault: datagram lost');
    this.schedule.after(delay_ms, () => {
      if (!this.isCut(from, to, transport)) deliver(datagram);
    });
  }

  /** Creates an established connection between two hosts. */
  connect(a: Host, b: Host): [StreamEnd, StreamEnd] {
    const one = new StreamEnd(this, this.schedule, a, b);
    const other = new StreamEnd(this, this.schedule, b, a);
    one.peer = other;
    other.peer = one;
    return [one, other];
  }
}

function link(from: Host, to: Host): number {
  return from * 1024 + to;
}

type StreamItem =
  | { readonly kind: 'text'; readonly text: string }
  | { readonly kind: 'end' }
  | { readonly kind: 'close' };

/** One end of a TCP connection. Data arrives in order, is delayed by a cut, and is lost on reset. */
export class StreamEnd {
  peer: StreamEnd | undefined;
  onText: (text: string) => void = () => undefined;
  /** The other end has half-closed the connection. */
  onEnd: () => void = () => undefined;
  /** The connection is closed. Called once, and not on the end that closed it. */
  onClose: () => void = () => undefined;
  #open = true;
  readonly #queue: { readonly at_ms: number; readonly item: StreamItem }[] = [];
  #pumping = false;
  /** Set if the connection runs over links with a rate. */
  readonly #pipe: Pipe | undefined;

  constructor(
    private readonly network: Network,
    private readonly schedule: Schedule,
    private readonly here: Host,
    private readonly there: Host,
  ) {
    const is_between_machines = Math.max(here, there) < FIRST_CLIENT_HOST;
    this.#pipe = is_between_machines ? network.links && new Pipe(network.links, here, there) : undefined;
  }

  get open(): boolean {
    return this.#open;
  }

  send(text: string): void {
    if (this.#open) this.#put({ kind: 'text', text });
  }

  /** Half-closes the connection. */
  end(): void {
    if (this.#open) this.#put({ kind: 'end' });
  }

  /** Closes the connection. Data already sent still arrives. */
  close(): void {
    if (!this.#open) return;
    this.#open = false;
    this.#put({ kind: 'close' });
  }

  /** Resets the connection and drops the data in flight. With `is_host_down`, the other end is not notified. */
  reset(is_host_down: boolean): void {
    this.#discardOutput();
    if (this.peer) this.peer.#discardOutput();
    if (!this.#open) return;
    this.#open = false;
    if (!is_host_down) this.#put({ kind: 'close' });
  }

  #discardOutput(): void {
    this.#queue.length = 0;
    this.#pipe?.reset();
  }

  #put(item: StreamItem): void {
    if (this.#pipe !== undefined) {
      const bytes = item.kind === 'text' ? Buffer.byteLength(item.text) : 1;
      return this.#pipe.write(bytes, (_start, end) => end === bytes && this.peer?.take(item));
    }
    const latest = this.#queue.at(-1)?.at_ms ?? 0;
    this.#queue.push({ at_ms: Math.max(latest, this.schedule.now_ms + this.network.delay_ms()), item });
    this.#pump();
  }

  #pump(): void {
    const next = this.#queue[0];
    if (this.#pumping || next === undefined) return;
    this.#pumping = true;
    const wait_ms = Math.max(0, next.at_ms - this.schedule.now_ms);
    this.schedule.after(
      this.network.isCut(this.here, this.there) ? wait_ms + STREAM_RETRY_MS : wait_ms,
      () => {
        this.#pumping = false;
        if (!this.network.isCut(this.here, this.there)) {
          const first = this.#queue.shift();
          if (first !== undefined) this.peer?.take(first.item);
        }
        this.#pump();
      },
    );
  }

  private take(item: StreamItem): void {
    if (!this.#open) return;
    switch (item.kind) {
      case 'text':
        return this.onText(item.text);
      case 'end':
        return this.onEnd();
      case 'close':
        this.#open = false;
        this.#pipe?.reset();
        return this.onClose();
    }
  }
}
