import { describeError } from '../../common/errors.js';
import { printable } from '../../common/logging.js';
import { MessageType, type ClientApp, type Message } from '../../core/types/message.js';
import type { ReaderConnection } from './stream-sink.js';

/** The `snapshot` of a ClientApp that requests the attachment named in `objects` (spec.md, "Attachments"). */
export const ATTACHMENT_REQUEST = 'attachment';

/** Precedes the contents of an attachment. No JSON text starts with this byte. */
export const ATTACHMENT_START = 0x02;

export function isAttachmentRequest(message: Message): boolean {
  return (
    message.type === MessageType.ClientApp && message.request.noset && message.snapshot === ATTACHMENT_REQUEST
  );
}

/** Sends attachments as raw bytes. A connection may request any number of them, one at a time. */
export class AttachmentServer {
  /** Whether a transfer is in progress, for each connection that has requested one. */
  readonly #is_sending = new Map<ReaderConnection, boolean>();

  constructor(private readonly pieces: (name: string) => AsyncIterable<Buffer>) {}

  /** Whether the connection fetches attachments. Votes depend on it, so it is exempt from backpressure. */
  serves(connection: ReaderConnection): boolean {
    return this.#is_sending.has(connection);
  }

  /**
   * Whether a download may be in progress. The kernel accepts megabytes before they are sent, so only the
   * receiver knows the end of one. It closes the connection after a few seconds without data.
   */
  get has_downloads(): boolean {
    return this.#is_sending.size > 0;
  }

  closed(connection: ReaderConnection): void {
    this.#is_sending.delete(connection);
  }

  async handle(connection: ReaderConnection, { objects: name = '', request }: ClientApp): Promise<void> {
    if (this.#is_sending.get(connection) === true) {
      connection.close();
      return;
    }
    this.#is_sending.set(connection, true);
    let has_started = false;
    try {
      for await (const piece of this.pieces(name)) {
        // If the connection closes, this never resolves and the transfer is garbage collected.
        if (!connection.writable) await new Promise<void>((resolve) => connection.onDrain(resolve));
        if (!has_started) connection.sendBytes(Buffer.of(ATTACHMENT_START));
        has_started = true;
        connection.sendBytes(piece);
      }
    } catch (error) {
      // Within the contents, only the end of the connection can report a failure.
      if (!has_started) {
        connection.refuse(
          'not-allowed',
          printable(`cannot send the attachment: ${describeError(error)}`),
          request,
        );
      }
      connection.close();
    }
    if (this.serves(connection)) this.#is_sending.set(connection, false);
  }
}
