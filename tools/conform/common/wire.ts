import { MESSAGE_NAMES, type Message, type MessageType } from '../../../src/core/types/message.js';
import { decodeMessage } from '../../../src/wire/codec/codec.js';
import { Violation } from './check.js';

/** A message that the suite sends. It may contain fields that the protocol does not define. */
export type OutgoingMessage = Readonly<Record<string, unknown>> & { readonly type: number };

/** Encodes a message, omitting zero values (spec.md, "Objects"). */
export function textOf(message: OutgoingMessage): string {
  return JSON.stringify(message, (_, value: unknown) =>
    value === 0 || value === '' || value === false ? undefined : value,
  );
}

/** Decodes a message from the program under test. Throws `Violation` if it is malformed. */
export function read(text: string): Message {
  const decoded = decodeMessage(text);
  if (decoded.ok) return decoded.message;
  throw new Violation(`the program sent a malformed message: ${decoded.text}`, 'Objects');
}

export function nameOf(type: MessageType): string {
  return `${MESSAGE_NAMES[type] ?? 'nothing'} (type ${type})`;
}

type Of<Type extends MessageType> = Message & { readonly type: Type };

/** Returns a predicate for messages of `type` that also satisfy `test`. */
export function of<Type extends MessageType>(
  type: Type,
  test: (message: Of<Type>) => boolean = () => true,
): (message: Message) => message is Of<Type> {
  return (message): message is Of<Type> => message.type === type && test(message as Of<Type>);
}
