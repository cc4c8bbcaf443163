import type { Value } from '../../../../src/core/types/value.js';
import { ATTACHMENTS_FORMAT } from '../../../../src/core/types/configuration.js';
import { attachmentOf, newAttachmentName } from '../../../../src/snapshots/attachments.js';
import type { ProcessAttachments } from '../node/attachments.js';
import type { AttachmentsPlan, UploadPlan } from './plan.js';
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
  /** The large attachment, once its upload has begun. */
  #upload: { readonly name: string; readonly plan: UploadPlan } | undefined;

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
    if (this.#upload !== undefined) return this.#valueWith(this.#upload.name);
    if (!random.chance(this.plan.share)) return undefined;
    const earlier = [...this.#contents.keys()].slice(-20);
    const is_reused = earlier.length > 0 && random.chance(REUSE);
    return this.#valueWith(is_reused ? random.pick(earlier) : this.#newName(random.integer(1, MAX_BYTES)));
  }

  /** From now on, every value names one large attachment, whose draft is on the leader. */
  beginUpload(plan: UploadPlan): void {
    this.#upload = { name: this.#newName(plan.bytes), plan };
  }

  /** The plan of the upload, if it has this attachment. */
  uploadOf(name: string): UploadPlan | undefined {
    return this.#upload?.name === name ? this.#upload.plan : undefined;
  }

  #valueWith(name: string): string {
    return `{"hold":1,"no":${++this.#values},"part":"${name}"}`;
  }

  #newName(length: number): string {
    const no = String(this.#contents.size);
    const bytes = Buffer.alloc(length, `attachment ${no};`);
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
    const primary = this.uploadOf(name) ? running.find(({ is_leader }) => is_leader) : random.pick(running);
    primary?.writeDraft(name, world.calm ? 5_000 : random.spread(5, 5_000));
  }
}
