/** Handshakes started per tick. Each takes about 2 ms, and a flood of them must not delay heartbeats. */
const PER_TICK = 4;

/** Number of recently authenticated hosts to remember. */
const MAX_HOSTS = 1_024;

/** Rate-limits handshakes, giving priority to hosts from which a client recently authenticated. */
export class HandshakeLimiter {
  /** Least recently authenticated first. */
  readonly #good = new Set<string>();
  readonly #first: (() => boolean)[] = [];
  readonly #others: (() => boolean)[] = [];
  #is_scheduled = false;

  /** Number of queued handshakes. */
  get waiting(): number {
    return this.#first.length + this.#others.length;
  }

  /** Records a successful authentication from this host. */
  trust(host: string): void {
    this.#good.delete(host);
    this.#good.add(host);
    const [oldest] = this.#good;
    if (this.#good.size > MAX_HOSTS && oldest !== undefined) this.#good.delete(oldest);
  }

  /** Queues a handshake. `begin` returns false if the connection has closed in the meantime. */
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
      this.#runTick();
      if (this.waiting > 0) this.#schedule();
    });
  }

  #runTick(): void {
    for (let started = 0; started < PER_TICK;) {
      const begin = this.#first.shift() ?? this.#others.shift();
      if (begin === undefined) return;
      if (begin()) started++;
    }
  }
}
