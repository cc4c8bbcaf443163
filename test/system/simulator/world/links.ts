/**
 * Links with a rate between the machines, for plans with `links`. Each machine has one uplink with a bounded
 * queue, which its datagrams and connections share.
 *
 * - A datagram travels as fragments, and is lost if one of them is, or does not fit the queue.
 * - A connection loses nothing. It keeps the queue nearly full, as TCP does, unless its window is smaller. A
 *   lost segment stalls it: that segment and all later ones arrive late.
 */
import type { LinksPlan } from './plan.js';
import type { Random } from './random.js';
import type { Schedule } from './schedule.js';

const PAYLOAD_BYTES = 1_400;
const HEADER_BYTES = 52;

/** Connections fill the queue up to this share, so a small datagram usually finds room. */
const CONNECTION_SHARE = 0.9;

/** Retry interval of a connection whose link is cut. */
const CUT_RETRY_MS = 100;

export class Links {
  /** The bytes that have passed all uplinks. */
  sent_bytes = 0;
  readonly #uplinks = new Map<number, Uplink>();

  constructor(
    public plan: LinksPlan,
    readonly schedule: Schedule,
    private readonly random: Random,
    readonly isCut: (from: number, to: number) => boolean,
  ) {}

  /** Ends the loss of packets, and thus the limit on the windows. The rate and the distance remain. */
  heal(): void {
    this.plan = { ...this.plan, loss: 0, window_bytes: Infinity };
  }

  uplinkOf(machine: number): Uplink {
    const uplink = this.#uplinks.get(machine) ?? new Uplink(this);
    this.#uplinks.set(machine, uplink);
    return uplink;
  }

  roundTrip_ms(from: number, to: number): number {
    const { round_trip_ms, far } = this.plan;
    return far?.node === from || far?.node === to ? far.round_trip_ms : round_trip_ms;
  }

  /** The time after which a datagram arrives; undefined if it is lost. */
  transitOf(from: number, to: number, bytes: number): number | undefined {
    const uplink = this.uplinkOf(from);
    let wait_ms = 0;
    let is_lost = false;
    for (let left = bytes; left > 0; left -= PAYLOAD_BYTES) {
      const packet_bytes = Math.min(left, PAYLOAD_BYTES) + HEADER_BYTES;
      if (uplink.queued_bytes + packet_bytes > this.plan.queue_bytes) return undefined;
      wait_ms = uplink.enqueue(packet_bytes);
      is_lost ||= this.random.chance(this.plan.loss);
    }
    return is_lost ? undefined : wait_ms + this.roundTrip_ms(from, to) / 2;
  }

  /** The additional delay of a segment, which is 0 unless it is lost and retransmitted. */
  drawStall_ms(round_trip_ms: number): number {
    return this.random.chance(this.plan.loss)
      ? round_trip_ms + this.random.between(0, this.plan.stall_ms)
      : 0;
  }
}

class Uplink {
  #busy_until_ms = 0;
  /** The pipes that have something to send, in the order of their turns. */
  readonly #ready = new Set<Pipe>();
  #is_waiting = false;

  constructor(private readonly links: Links) {}

  get queued_bytes(): number {
    const { schedule, plan } = this.links;
    return Math.max(0, this.#busy_until_ms - schedule.now_ms) * plan.bytes_per_ms;
  }

  /** Returns the time until the packet has left. */
  enqueue(bytes: number): number {
    const { schedule, plan } = this.links;
    this.links.sent_bytes += bytes;
    this.#busy_until_ms = Math.max(this.#busy_until_ms, schedule.now_ms) + bytes / plan.bytes_per_ms;
    return this.#busy_until_ms - schedule.now_ms;
  }

  serve(pipe: Pipe): void {
    this.#ready.add(pipe);
    if (!this.#is_waiting) this.#pump();
  }

  #pump(): void {
    const { schedule, plan } = this.links;
    this.#is_waiting = false;
    for (const pipe of this.#ready) {
      if (this.queued_bytes > CONNECTION_SHARE * plan.queue_bytes) {
        this.#is_waiting = true;
        schedule.after(PAYLOAD_BYTES / plan.bytes_per_ms, () => this.#pump());
        return;
      }
      this.#ready.delete(pipe);
      if (pipe.sendSegment()) this.#ready.add(pipe);
    }
  }
}

/** Called when the bytes of a write from `start` to `end` arrive. */
type OnArrival = (start: number, end: number) => void;

interface Segment {
  readonly at_ms: number;
  readonly bytes: number;
  readonly arrive: () => void;
}

/** One direction of a connection. A segment never spans two writes, like a TLS record. */
export class Pipe {
  /** The bytes that are written but not sent. */
  unsent_bytes = 0;
  #unacknowledged_bytes = 0;
  readonly #writes: { readonly bytes: number; sent: number; readonly onArrival: OnArrival }[] = [];
  readonly #segments: Segment[] = [];

  constructor(
    private readonly links: Links,
    private readonly from: number,
    private readonly to: number,
  ) {}

  write(bytes: number, onArrival: OnArrival): void {
    this.#writes.push({ bytes, sent: 0, onArrival });
    this.unsent_bytes += bytes;
    this.links.uplinkOf(this.from).serve(this);
  }

  /** Discards what has not been sent. */
  reset(): void {
    this.#writes.length = 0;
    this.unsent_bytes = 0;
  }

  /** Returns false if there is nothing to send, or the window is full. */
  sendSegment(): boolean {
    const { links } = this;
    const [write] = this.#writes;
    if (write === undefined || this.#unacknowledged_bytes >= links.plan.window_bytes) return false;
    const start = write.sent;
    const bytes = Math.min(write.bytes - start, PAYLOAD_BYTES);
    write.sent += bytes;
    if (write.sent === write.bytes) this.#writes.shift();
    this.unsent_bytes -= bytes;
    this.#unacknowledged_bytes += bytes;
    const round_trip_ms = links.roundTrip_ms(this.from, this.to);
    const queued_ms = links.uplinkOf(this.from).enqueue(bytes + HEADER_BYTES);
    const at_ms = links.schedule.now_ms + queued_ms + round_trip_ms / 2 + links.drawStall_ms(round_trip_ms);
    this.#segments.push({ at_ms, bytes, arrive: () => write.onArrival(start, start + bytes) });
    if (this.#segments.length === 1) this.#awaitNext();
    return true;
  }

  #awaitNext(): void {
    const { schedule } = this.links;
    const [next] = this.#segments;
    if (next !== undefined) {
      schedule.after(Math.max(0, next.at_ms - schedule.now_ms), () => this.#arrive(next));
    }
  }

  #arrive(segment: Segment): void {
    const { links, from, to } = this;
    if (links.isCut(from, to)) return void links.schedule.after(CUT_RETRY_MS, () => this.#arrive(segment));
    this.#segments.shift();
    this.#awaitNext();
    links.schedule.after(links.roundTrip_ms(from, to) / 2, () => {
      this.#unacknowledged_bytes -= segment.bytes;
      links.uplinkOf(from).serve(this);
    });
    segment.arrive();
  }
}
