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

interface Downloader {
  /** When the connection requested its first attachment. */
  readonly since_ms: number;
  is_sending: boolean;
}

/** Sends attachments as raw bytes. A connection may request any number of them, one at a time. */
export class AttachmentServer {
  /** The connections that have requested an attachment, oldest first. */
  readonly #downloaders = new Map<ReaderConnection, Downloader>();

  constructor(
    private readonly pieces: (name: string) => AsyncIterable<Buffer>,
    private readonly now_ms: () => number,
  ) {}

  /** Whether the connection fetches attachments. Votes depend on it, so it is exempt from backpressure. */
  serves(connection: ReaderConnection): boolean {
    return this.#downloaders.has(connection);
  }

  /**
   * When the oldest connection that may be downloading began; undefined if there is none. The kernel accepts
   * megabytes before they are sent, so only the receiver knows whether a download advances. It closes the
   * connection after a few seconds without data.
   */
  get downloading_since_ms(): number | undefined {
    const [oldest] = this.#downloaders.values();
    return oldest?.since_ms;
  }

  closed(connection: ReaderConnection): void {
    this.#downloaders.delete(connection);
  }

  async handle(connection: ReaderConnection, { objects: name = '', request }: ClientApp): Promise<void> {
    const downloader = this.#downloaders.get(connection) ?? { since_ms: this.now_ms(), is_sending: false };
    if (downloader.is_sending) {
      connection.close();
      return;
    }
    downloader.is_sending = true;
    this.#downloaders.set(connection, downloader);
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
    downloader.is_sending = false;
  }
}
