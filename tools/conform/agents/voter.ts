import { MessageType, type AcceptRequest, type Prepare } from '../../../src/core/types/message.js';
import type { OutgoingMessage } from '../common/wire.js';
import { accepted, NOTHING } from './steps.js';
import type { Behaviour } from './peer.js';

/** Maximum number of entries reported for one Prepare. */
const MAX_REPORTED = 64;

/** A correct acceptor for mock peers, which lets the agent under test become leader. */
export class Voter implements Behaviour {
  #promised = -1;
  readonly #accepted = new Map<number, AcceptRequest>();

  readonly onPrepare = (message: Prepare): readonly OutgoingMessage[] => {
    const { round, entry } = message;
    if (round < this.#promised) return [this.#refuse(message)];
    this.#promised = round;
    const length = 1 + Math.max(-1, ...this.#accepted.keys());
    const count = Math.min(MAX_REPORTED, Math.max(1, length - entry));
    return Array.from({ length: count }, (_, i) => this.#report(entry + i, round, length));
  };

  readonly onAcceptRequest = (message: AcceptRequest): readonly OutgoingMessage[] => {
    if (message.round < this.#promised) return [this.#refuse(message)];
    this.#promised = message.round;
    this.#accepted.set(message.entry, message);
    return [accepted(message)];
  };

  #report(entry: number, round: number, length: number): OutgoingMessage {
    const held = this.#accepted.get(entry);
    const roundvalue =
      held === undefined ? NOTHING : { round: held.round, value: held.value, request: held.request };
    return { type: MessageType.Promise, request: { entry }, entry, round, roundvalue, length };
  }

  #refuse({ entry, round }: Prepare | AcceptRequest): OutgoingMessage {
    const promised = this.#promised;
    return { type: MessageType.Nack, request: { entry }, entry, round, roundvalue: NOTHING, promised };
  }
}
