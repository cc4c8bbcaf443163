/**
 * Shortens the greetings between this node and one peer (spec.md, "Short greetings").
 *
 * In an idle cluster, successive greetings differ only in two counters and the clock. Once the peer has
 * echoed a greeting, this node therefore sends just a reference to it, the base, and the increase of those
 * three numbers:
 *
 *     A → B   greeting, count 70         in full
 *     B → A   greeting, heard 70         B has it
 *     A → B   repeat "70,2,2,400"        B restores the greeting with count 72
 *
 * Invariants:
 *
 * - The receiver restores exactly the greeting that was shortened, or drops it like a lost datagram. No rule
 *   that reads greetings depends on their form.
 * - A greeting is short only if the peer has echoed one of the last `ECHO_WINDOW`. A peer that has lost the
 *   base echoes no further one, so it receives full greetings again without having to ask.
 */
import type { Empty, Greeting } from '../../core/types/message.js';

/** At the default interval, this allows for a round trip of 400 ms, and is half of a link's silence limit. */
const ECHO_WINDOW = 3;

/** Only the greetings of one window can follow a base that is still in use. The rest allows for reordering. */
const MAX_BASES = 2 * ECHO_WINDOW;

/** A base is replaced after this many uses, so that the differences stay short. */
const MAX_USES = 300;

const REPEAT = /^(\d{1,16}),(\d{1,16}),(\d{1,16}),(\d{1,16})$/;

/** A greeting that was sent in full. */
interface Base {
  readonly count: number;
  readonly heard: number;
  readonly time_ms: number;
  /** All other fields, as JSON. */
  readonly rest: string;
  uses: number;
}

export class ShortGreetings {
  /** The latest greetings to the peer, oldest first. A full one is its own base. */
  readonly #sent: { readonly count: number; readonly base: Base }[] = [];
  /** The `heard` of the peer's last greeting; undefined if it does not accept short ones. */
  #echo: number | undefined;
  /** The peer's full greetings by `count`, least recently used first. */
  readonly #received = new Map<number, Greeting>();

  /** Returns the fields of the Empty that carries `greeting` to the peer. */
  shorten(greeting: Greeting): Pick<Empty, 'greeting' | 'repeat'> {
    const { count, heard, time_ms } = greeting;
    // A node reports its clock in every greeting, so the short form need not express its absence.
    if (time_ms === undefined) return { greeting };
    const rest = JSON.stringify({ ...greeting, count: 0, heard: 0, time_ms: 0 });
    const base = this.#sent.find((sent) => sent.count === this.#echo)?.base;
    if (this.#sent.length === ECHO_WINDOW) this.#sent.shift();

    const is_usable = base?.rest === rest && base.uses < MAX_USES;
    // The clock may have been set back, and a restarted peer counts from a new random number.
    if (!is_usable || count < base.count || heard < base.heard || time_ms < base.time_ms) {
      this.#sent.push({ count, base: { count, heard, time_ms, rest, uses: 0 } });
      return { greeting };
    }
    base.uses++;
    this.#sent.push({ count, base });
    return { repeat: `${base.count},${count - base.count},${heard - base.heard},${time_ms - base.time_ms}` };
  }

  /** Returns the greeting in an Empty from the peer; undefined if it has none, or its base is unknown. */
  restore({ greeting: full, repeat }: Pick<Empty, 'greeting' | 'repeat'>): Greeting | undefined {
    if (full !== undefined) this.#retain(full);
    const greeting = full ?? (repeat === undefined ? undefined : this.#expand(repeat));
    if (greeting !== undefined) this.#echo = greeting.accepts_repeat === true ? greeting.heard : undefined;
    return greeting;
  }

  #expand(repeat: string): Greeting | undefined {
    const [, name, counted = 0, echoed = 0, elapsed_ms = 0] = REPEAT.exec(repeat)?.map(Number) ?? [];
    const base = name === undefined ? undefined : this.#received.get(name);
    if (base?.time_ms === undefined) return undefined;
    const count = base.count + counted;
    const heard = base.heard + echoed;
    const time_ms = base.time_ms + elapsed_ms;
    if (!Number.isSafeInteger(Math.max(count, heard, time_ms))) return undefined;
    this.#retain(base);
    return { ...base, count, heard, time_ms };
  }

  #retain(base: Greeting): void {
    this.#received.delete(base.count);
    this.#received.set(base.count, base);
    const [oldest] = this.#received.keys();
    if (this.#received.size > MAX_BASES && oldest !== undefined) this.#received.delete(oldest);
  }
}
