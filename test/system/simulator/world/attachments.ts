import type { Value } from '../../../../src/core/types/value.js';
import { ATTACHMENTS_FORMAT } from '../../../../src/core/types/configuration.js';
import { attachmentOf, newAttachmentName } from '../../../../src/snapshots/attachments.js';
import type { ProcessAttachments } from '../node/attachments.js';
import type { AttachmentsPlan } from './plan.js';
import { Random } from './random.js';
import type { World } from './world.js';

/** Several sectors, so that a power failure can tear a file. */
const MAX_BYTES = 2_000;

/** Probability that a value names an earlier attachment, like a chunk that is submitted again. */
const REUSE = 0.3;

/** Probability that a request names an attachment for which no draft is written. */
const NO_DRAFT = 0.1;

/** Acts as the primary of a `--keep` cluster: writes drafts for the values of the clients, and releases them. */
export class Drafts {
  /** The latest process of each machine. */
  readonly processes = new Map<number, ProcessAttachments>();
  /** The machine on which each damaged attachment was damaged. */
  readonly damaged = new Map<string, number>();
  readonly random: Random;
  readonly #contents = new Map<string, Buffer>();
  #values = 0;

  constructor(
    private readonly world: World,
    readonly plan: AttachmentsPlan,
  ) {
    this.random = new Random(world.plan.seed, 'attachments');
  }

  get running(): ProcessAttachments[] {
    return [...this.processes.values()].filter(({ is_running }) => is_running);
  }

  /** A unique value that names an attachment, or undefined for an ordinary value. */
  drawValue(): string | undefined {
    const { random } = this;
    if (!random.chance(this.plan.share)) return undefined;
    const earlier = [...this.#contents.keys()].slice(-20);
    const name = earlier.length > 0 && random.chance(REUSE) ? random.pick(earlier) : this.#newName();
    return `{"hold":1,"no":${++this.#values},"part":"${name}"}`;
  }

  #newName(): string {
    const no = String(this.#contents.size);
    const bytes = Buffer.alloc(this.random.integer(1, MAX_BYTES), `attachment ${no};`);
    const name = newAttachmentName(bytes, no.padStart(24, '0'));
    this.#contents.set(name, bytes);
    return name;
  }

  /** Undefined also for the values of an application, which only imitate the form. */
  nameIn(value: Value): string | undefined {
    return this.plan.raise_ms === undefined ? undefined : attachmentOf(value, ATTACHMENTS_FORMAT);
  }

  contentsOf(name: string): Buffer {
    return this.#contents.get(name) ?? Buffer.alloc(0);
  }

  /** Call before a client sends a value. The draft is on any node, because the primary need not lead. */
  onRequest(value: string): void {
    const { random, running, world } = this;
    const name = this.nameIn(value);
    if (name === undefined || running.length === 0 || (!world.calm && random.chance(NO_DRAFT))) return;
    random.pick(running).writeDraft(name, world.calm ? 5_000 : random.spread(5, 5_000));
  }
}
