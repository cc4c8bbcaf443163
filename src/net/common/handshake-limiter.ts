/**
 * Handshakes that begin in one turn of the event loop. Each takes about two milliseconds, and heartbeats have to leave in
 * time however many come.
 */
const PER_TURN = 4;

/** Hosts that are remembered as good. */
const MAX_HOSTS = 1_024;

/** Has handshakes wait for their turn. Those go first that come from hosts of clients that have lately shown who they are. */
export class HandshakeLimiter {
  /** In the order in which they were last good. */
  readonly #good = new Set<string>();
  readonly #first: (() => boolean)[] = [];
  readonly #others: (() => boolean)[] = [];
  #is_scheduled = false;

  /** How many wait. */
  get waiting(): number {
    return this.#first.length + this.#others.length;
  }

  /** A client at this host has shown who it is. */
  trust(host: string): void {
    this.#good.delete(host);
    this.#good.add(host);
    const [oldest] = this.#good;
    if (this.#good.size > MAX_HOSTS && oldest !== undefined) this.#good.delete(oldest);
  }

  /** `begin` is called when its turn has come, and gives back whether there was anything left to begin. */
  add(host: string, begin: () => boolean): void {
    const queue = this.#good.has(host) ? this.#first : this.#others;
    queue.push(begin);
    this.#schedule();
  }

  #schedule(): void {
    if (this.#is_scheduled) return;
    this.#is_scheduled = true;
    setImmediate(() => {
      this.#is_scheduled = false;
      this.#turn();
      if (this.waiting > 0) this.#schedule();
    });
  }

  #turn(): void {
    for (let begun = 0; begun < PER_TURN;) {
      const begin = this.#first.shift() ?? this.#others.shift();
      if (begin === undefined) return;
      if (begin()) begun++;
    }
  }
}
