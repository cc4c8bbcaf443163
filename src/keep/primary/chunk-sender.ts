import { setImmediate as turn } from 'node:timers/promises';
import type { ChangeCapture } from './capture.js';
import { parseResponse, formatChunk } from '../common/log-entries.js';
import type { ProgramEffect } from './state-machine.js';
import { MAX_CHUNKS_IN_FLIGHT } from '../common/log-entries.js';

type Send = Extract<ProgramEffect, { type: 'send' }>;

export interface ChunkSenderOptions {
  /** The log's answer; undefined: there was none. */
  readonly request: (text: string) => Promise<string | undefined> | undefined;
  readonly databases: Pick<ChangeCapture, 'part' | 'count'>;
}

/**
 * Brings the parts of one change to the log. A large one may have thousands, and a disk may need as long for one as for
 * many. So the next ones leave before their turn comes. They count in their order only: if one counts, all before it do.
 */
export class ChunkSender {
  readonly #options: ChunkSenderOptions;
  /** What left before its turn, by the number of the part. */
  readonly #early = new Map<number, Promise<string | undefined>>();
  /** The last part that has left, and the last one that counts, with what the log has answered. */
  #last = -1;
  #counted = -1;
  #answer: string | undefined;

  constructor(options: ChunkSenderOptions) {
    this.#options = options;
  }

  /** Resolves to the log's answer. Rejects with a RangeError if the part can't be had any more. */
  async send(effect: Send): Promise<string | undefined> {
    const { part } = effect;
    if (part <= this.#counted) return this.#answer;
    this.#last = Math.max(part, this.#last);
    const asked = this.#early.get(part) ?? this.#request(effect, part);
    const is_in_turn = !this.#early.delete(part) && this.#last === part;
    void this.#sendAhead(effect).catch(() => undefined);
    const answer = await asked;
    return this.#counts(part, answer) || is_in_turn ? answer : this.#resynchronize(effect);
  }

  #counts(part: number, answer: string | undefined): boolean {
    if (answer === undefined || parseResponse(answer)?.type !== 'counts') return false;
    this.#counted = Math.max(part, this.#counted);
    this.#answer = answer;
    return true;
  }

  /**
   * This part has come too early, or the log has later ones already. It takes the next one in turn, and confirms the last one that counts: one of
   * those that have left is that, as long as the epoch lasts.
   */
  async #resynchronize(effect: Send): Promise<string | undefined> {
    let answer: string | undefined;
    for (let part = effect.part; part <= this.#last; part++) {
      answer = await this.#request(effect, part);
      if (answer === undefined) return undefined;
      if (!this.#counts(part, answer)) continue;
      // Those behind it have come too early as well, and so would each that follows them. They leave again when they are back.
      await Promise.all(this.#early.values());
      for (let next = part + 1; next <= this.#last; next++)
        this.#early.set(next, this.#request(effect, next));
      break;
    }
    return answer;
  }

  #request(effect: Send, part: number): Promise<string | undefined> {
    const { databases, request } = this.#options;
    const found = databases.part(part);
    if (found === undefined) throw new RangeError(`part ${part} can't be had`);
    const no = effect.no + part - effect.part;
    const text = formatChunk({ epoch: effect.epoch, no, is_last: part === databases.count - 1, ...found });
    return request(text) ?? Promise.resolve(undefined);
  }

  /** Others have their turn in between: to make a part takes some ms. */
  async #sendAhead(effect: Send): Promise<void> {
    const { databases } = this.#options;
    const end = Math.min(effect.part + MAX_CHUNKS_IN_FLIGHT, databases.count);
    while (this.#last + 1 < end) {
      await turn();
      if (this.#last + 1 >= end) return;
      const next = ++this.#last;
      this.#early.set(next, this.#request(effect, next));
    }
  }
}
