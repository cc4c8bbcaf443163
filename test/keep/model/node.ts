import type { ProgramEvent } from '../../../src/keep/primary/state-machine.js';
import { Copy } from './copy.js';
import { Life, type World } from './life.js';
import type { Machine } from './machine.js';

/** A machine with a node, which dies and begins anew with what is on the disk. */
export class Node {
  is_cut = false;
  /** Its copy stands still until then. */
  stalls_until = 0;
  readonly copy = new Copy();
  life: Life | undefined;
  /** The life whose copy will look at the log soon. */
  #following: Life | undefined;

  constructor(
    private readonly world: World,
    readonly machine: Machine,
  ) {}

  begin(): void {
    if (this.life !== undefined) return;
    this.copy.load();
    this.life = new Life(this.world, this);
    this.life.handle({ type: 'epoch', epochs: this.copy.epochs });
    this.follow();
  }

  die(isPowerFailure: boolean): void {
    this.life?.end(isPowerFailure);
    this.life = undefined;
  }

  handle(event: ProgramEvent): void {
    this.life?.handle(event);
  }

  /** Applies what the log has by then, some time later. */
  follow(): void {
    const { life, copy } = this;
    const { random, schedule, log } = this.world;
    if (life === undefined || this.#following === life) return;
    this.#following = life;
    const late_ms = this.is_cut ? 20 : Math.max(0, this.stalls_until - schedule.now_ms);
    life.later(late_ms + random.between(0.1, 3), () => {
      this.#following = undefined;
      if (this.is_cut || this.stalls_until > schedule.now_ms) return this.follow();
      for (const entry of log.entries.slice(copy.applied))
        if (copy.apply(entry)) life.handle({ type: 'epoch', epochs: copy.epochs });
      if (random.chance(0.2)) copy.save();
    });
  }
}
