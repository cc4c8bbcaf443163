import { ModelReplica } from './replica.js';
import { Incarnation, type World } from './incarnation.js';
import type { Machine } from './machine.js';
import type { ProgramEvent } from '../../../src/keep/primary/events.js';

/** A machine and its node, which can crash and restart from its disk. */
export class Node {
  is_cut = false;
  /** Whether its requests do not reach the log, although its greetings arrive. */
  is_blocked = false;
  /** How long a flush takes on its disk, and since when that has been slow. */
  flush_ms = 0;
  slow_since_ms = Infinity;
  /** The replica applies nothing until this time. */
  stalls_until = 0;
  readonly replica = new ModelReplica();
  incarnation: Incarnation | undefined;
  /** The incarnation that has scheduled the next catch-up. */
  #following: Incarnation | undefined;

  constructor(
    private readonly world: World,
    readonly machine: Machine,
  ) {}

  start(): void {
    if (this.incarnation !== undefined) return;
    this.replica.load();
    this.incarnation = new Incarnation(this.world, this);
    this.incarnation.handle({ type: 'epoch', epochs: this.replica.epochs });
    this.follow();
  }

  die(is_power_failure: boolean): void {
    this.incarnation?.end(is_power_failure);
    this.incarnation = undefined;
  }

  handle(event: ProgramEvent): void {
    this.incarnation?.handle(event);
  }

  /** Schedules the replica to catch up with the log. */
  follow(): void {
    const { incarnation, replica } = this;
    const { random, schedule, log } = this.world;
    if (incarnation === undefined || this.#following === incarnation) return;
    this.#following = incarnation;
    const late_ms = this.is_cut ? 20 : Math.max(0, this.stalls_until - schedule.now_ms);
    incarnation.later(late_ms + random.between(0.1, 3), () => {
      this.#following = undefined;
      if (this.is_cut || this.stalls_until > schedule.now_ms) return this.follow();
      for (const entry of log.entries.slice(replica.applied)) {
        if (replica.apply(entry)) incarnation.handle({ type: 'epoch', epochs: replica.epochs });
      }
      if (random.chance(0.2)) replica.save();
    });
  }
}
