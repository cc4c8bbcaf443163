import { isAscii } from 'node:buffer';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { refused, type Refused } from './outcome.js';

/** No value can be longer, because each byte costs at least one unit (spec.md, "Maximum value size"). */
export const MAX_BODY_BYTES = 1024 * 1024;

/** Memory limit for all bodies that are being read. */
const MAX_BYTES_AT_ONCE = 64 * MAX_BODY_BYTES;

/**
 * Long enough for a megabyte on a slow link, and short enough that a stalled client does not hold a
 * connection for long.
 */
const BODY_TIMEOUT_MS = 30_000;

/** The body, or the reason for rejecting it. */
export type Body = { readonly text: string } | Refused;

const TOO_LARGE = refused(413, 'value-too-large', `a value has at most ${MAX_BODY_BYTES} bytes`);

const CROWDED = refused(
  503,
  'overloaded',
  'too much request data is being uploaded to this node; retry later',
);

const WRONG_ENCODING = refused(
  415,
  'wrong-type',
  'unsupported encoding; send the body as uncompressed UTF-8',
);

/** The default label of some libraries. Their ASCII text is also UTF-8, but any other may be mislabelled. */
const LATIN_CHARSET = /^(iso-8859-1|latin1)$/i;

/** Reads request bodies within size, memory and time limits. */
export class Bodies {
  readonly #timeout_ms: number;
  #held_bytes = 0;

  constructor(timeout_ms = BODY_TIMEOUT_MS) {
    this.#timeout_ms = timeout_ms;
  }

  /** Returns the body as text. `100 Continue` is sent only if the headers are acceptable. */
  async read(request: IncomingMessage, response: ServerResponse): Promise<Body> {
    const { headers } = request;
    const denial = denialOf(headers);
    if (denial !== undefined) return denial;
    if (Number(headers['content-length'] ?? 0) > MAX_BODY_BYTES) return TOO_LARGE;
    if (this.#held_bytes >= MAX_BYTES_AT_ONCE) return CROWDED;
    if (headers.expect?.toLowerCase() === '100-continue') response.writeContinue();
    const body = new Chunks();
    let is_over = false;
    const late = refused(408, 'too-slow', `the request body did not arrive within ${this.#timeout_ms} ms`);
    let timer: NodeJS.Timeout | undefined;
    const outcome = await new Promise<Refused | undefined>((resolve) => {
      timer = setTimeout(() => resolve(late), this.#timeout_ms);
      request.on('data', (chunk: Buffer) => {
        // Discard data that arrives after a rejection.
        if (is_over) return;
        const refusal = this.#add(body, chunk);
        is_over = refusal !== undefined;
        if (is_over) resolve(refusal);
      });
      request.on('end', () => resolve(undefined));
      // The client has disconnected, so the reason does not matter.
      request.on('close', () => resolve(late));
    });
    is_over = true;
    clearTimeout(timer);
    this.#held_bytes -= body.length;
    if (outcome !== undefined) return outcome;
    return LATIN_CHARSET.test(charsetOf(headers)) && !isAscii(body.bytes)
      ? WRONG_ENCODING
      : decode(body.bytes);
  }

  #add(body: Chunks, chunk: Buffer): Refused | undefined {
    if (body.length + chunk.length > MAX_BODY_BYTES) return TOO_LARGE;
    if (this.#held_bytes + chunk.length > MAX_BYTES_AT_ONCE) return CROWDED;
    this.#held_bytes += chunk.length;
    body.add(chunk);
    return undefined;
  }
}

/** Copies chunks into one buffer. A client chooses their size, and each `Buffer` occupies hundreds of bytes. */
class Chunks {
  length = 0;
  #buffer = Buffer.alloc(0);

  get bytes(): Buffer {
    return this.#buffer.subarray(0, this.length);
  }

  add(chunk: Buffer): void {
    const end = this.length + chunk.length;
    if (end > this.#buffer.length) {
      const larger = Buffer.allocUnsafe(Math.max(end, Math.min(2 * this.length, MAX_BODY_BYTES)));
      this.bytes.copy(larger);
      this.#buffer = larger;
    }
    chunk.copy(this.#buffer, this.length);
    this.length = end;
  }
}

/** Checks the headers that describe the body. Returns the refusal, if any. */
function denialOf(headers: IncomingMessage['headers']): Refused | undefined {
  const type = headers['content-type'] ?? '';
  const charset = charsetOf(headers);
  const encoding = headers['content-encoding'] ?? 'identity';
  if (headers['content-length'] === undefined && headers['transfer-encoding'] === undefined) {
    return refused(400, 'malformed', 'the value is missing; send it as the request body (curl --data)');
  }
  if (/^\s*multipart\//i.test(type)) {
    return refused(
      415,
      'wrong-type',
      'multipart bodies are not supported; send only the value (curl --data, not --form)',
    );
  }
  const is_known = /^(utf-?8|us-ascii)$/i.test(charset) || LATIN_CHARSET.test(charset);
  return is_known && encoding === 'identity' ? undefined : WRONG_ENCODING;
}

function charsetOf(headers: IncomingMessage['headers']): string {
  return /charset="?([\w-]+)/i.exec(headers['content-type'] ?? '')?.[1] ?? 'utf-8';
}

const UTF8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

function decode(bytes: Buffer): Body {
  try {
    return { text: UTF8.decode(bytes) };
  } catch {
    return refused(400, 'malformed', 'the body is not valid UTF-8; encode binary data as base64');
  }
}
