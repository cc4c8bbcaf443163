import type { Address } from '../../core/types/address.js';
import { entry as entryOf, round } from '../../core/types/ids.js';
import { isLeadershipCheck, MAX_ROUND } from '../../core/types/limits.js';
import { MessageType, type Prepare, type Promise } from '../../core/types/message.js';
import { confirmationOf, prepareOf } from '../../core/types/leadership-check.js';
import { openingOf } from '../codec/encode.js';
import { Cursor } from './cursor.js';
import { OUTSIDE, ROUND } from './message-template.js';

const END_OF_PREPARE = Buffer.from('}');
const END_OF_PROMISE = Buffer.from(',"roundvalue":{"round":-1}}');

const ZERO = 0x30;

/**
 * Parses leadership checks and their replies from one peer without the codec, which is several times slower.
 * The latency of a single read includes both messages. Only a datagram with exactly one such message in
 * canonical form is parsed; any other is left to the codec.
 */
export class LeadershipCheckReader {
  readonly #cursor = new Cursor();
  readonly #prepare: Buffer;
  readonly #promise: Buffer;

  constructor(from: Address) {
    const opening = (type: MessageType): Buffer => Buffer.from(`${openingOf(type, from)}"entry":`);
    this.#prepare = opening(MessageType.Prepare);
    this.#promise = opening(MessageType.Promise);
  }

  read(datagram: Buffer): Prepare | Promise | undefined {
    const cursor = this.#cursor;
    cursor.at = 0;
    const isPrepare = cursor.consume(datagram, this.#prepare);
    if (!isPrepare && !cursor.consume(datagram, this.#promise)) return undefined;
    const entry = this.#number(datagram);
    if (!isLeadershipCheck(entry) || !cursor.consume(datagram, OUTSIDE) || this.#number(datagram) !== entry)
      return undefined;
    const r = cursor.field(datagram, ROUND);
    if (r < 0 || r >= MAX_ROUND) return undefined;
    if (!cursor.consume(datagram, isPrepare ? END_OF_PREPARE : END_OF_PROMISE)) return undefined;
    if (cursor.at !== datagram.length) return undefined;
    const probed = { entry: entryOf(entry), round: round(r) };
    return isPrepare ? prepareOf(probed) : confirmationOf(probed);
  }

  /** Reads a 16-digit number, as leadership checks use; 0 for any other. */
  #number(datagram: Buffer): number {
    const cursor = this.#cursor;
    const first = cursor.digits(datagram);
    const last = (datagram[cursor.at++] ?? 0) - ZERO;
    const n = 10 * first + last;
    return last >= 0 && last <= 9 && Number.isSafeInteger(n) ? n : 0;
  }
}
