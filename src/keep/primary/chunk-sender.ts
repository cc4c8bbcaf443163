import { setImmediate as turn } from 'node:timers/promises';
import type { ChangeCapture } from './capture.js';
import { parseResponse, formatChunk } from '../common/log-entries.js';
import type { ProgramEffect } from './state-machine.js';
import { MAX_CHUNKS_IN_FLIGHT } from '../common/log-entries.js';

type Send = Extract<ProgramEffect, { type: 'send' }>;

export interface ChunkSenderOptions {
  /** Resolves to the log's response, or to undefined if there was none. */
  readonly request: (text: string) => Promise<string | undefined> | undefined;
  readonly source: Pick<ChangeCapture, 'part' | 'count'> & { readonly is_partial?: boolean };
}

/**
 * Submits the chunks of one changeset. A large one has thousands, and a disk may flush many as fast as one,
 * so later chunks are pipelined. The log accepts chunks only in sequence: accepting one implies all earlier
 * ones.
 */
export class ChunkSender {
  readonly #options: ChunkSenderOptions;
  /** The pipelined requests, by chunk index. */
  readonly #early = new Map<number, Promise<string | undefined>>();
  /** The last chunk sent, the last chunk accepted, and the response to the latter. */
  #last = -1;
  #counted = -1;
  #answer: string | undefined;

  constructor(options: ChunkSenderOptions) {
    this.#options = options;
  }

  /** Resolves to the log's response. Rejects with a RangeError if the chunk is no longer available. */
  async send(effect: Send): Promise<string | undefined> {
    const { part } = effect;
    if (part <= this.#counted) return this.#answer;
    this.#last = Math.max(part, this.#last);
    const request = this.#early.get(part) ?? this.#request(effect, part);
    const is_in_turn = !this.#early.delete(part) && this.#last === part;
    void this.#sendAhead(effect).catch(() => undefined);
    const answer = await request;
    return this.#counts(part, answer) || is_in_turn ? answer : this.#resynchronize(effect);
  }

  #counts(part: number, answer: string | undefined): boolean {
    if (answer === undefined || parseResponse(answer)?.type !== 'accepted') return false;
    this.#counted = Math.max(part, this.#counted);
    this.#answer = answer;
    return true;
  }

  /**
   * Finds the log's position after a chunk arrived out of sequence. The log accepts the next chunk in
   * sequence and confirms the last accepted one, so one of the sent chunks succeeds while the epoch is
   * current.
   */
  async #resynchronize(effect: Send): Promise<string | undefined> {
    let answer: string | undefined;
    for (let part = effect.part; part <= this.#last; part++) {
      answer = await this.#request(effect, part);
      if (answer === undefined) return undefined;
      if (!this.#counts(part, answer)) continue;
      // The later chunks were also out of sequence, as their successors would be. Resend them once their
      // requests have completed.
      await Promise.all(this.#early.values());
      for (let next = part + 1; next <= this.#last; next++)
        this.#early.set(next, this.#request(effect, next));
      break;
    }
    return answer;
  }

  #request(effect: Send, part: number): Promise<string | undefined> {
    const { source, request } = this.#options;
    const found = source.part(part);
    if (found === undefined) throw new RangeError(`chunk ${part} is no longer available`);
    const no = effect.no + part - effect.part;
    const is_last = part === source.count - 1 && source.is_partial !== true;
    const text = formatChunk({ epoch: effect.epoch, no, is_last, ...found });
    return request(text) ?? Promise.resolve(undefined);
  }

  /** Yields to the event loop between chunks, because encoding one takes milliseconds. */
  async #sendAhead(effect: Send): Promise<void> {
    const { source } = this.#options;
    const end = Math.min(effect.part + MAX_CHUNKS_IN_FLIGHT, source.count);
    while (this.#last + 1 < end) {
      await turn();
      if (this.#last + 1 >= end) return;
      const next = ++this.#last;
      this.#early.set(next, this.#request(effect, next));
    }
  }
}
