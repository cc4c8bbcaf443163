/** Sends single HTTP requests. Redirects are not followed. */
import { request as requestHttp, type ClientRequest, type IncomingMessage } from 'node:http';
import { request as requestHttps, type RequestOptions } from 'node:https';
import { ADDRESS_TIMEOUT } from './address-timeout.js';

export interface HttpRequest extends RequestOptions {
  /** The deadline. It also ends a response whose body is still being read. */
  readonly signal: AbortSignal;
  readonly body?: Uint8Array;
  /** Called before anything is sent. */
  readonly onRequest?: (request: ClientRequest) => void;
}

/**
 * Resolves when the head of the response has arrived. Unlike `fetch`, this uses a connection of its own, and
 * overrides NODE_TLS_REJECT_UNAUTHORIZED and any proxy in the environment.
 */
export function sendRequest(
  url: URL,
  { body, onRequest, ...options }: HttpRequest,
): Promise<IncomingMessage> {
  const send = url.protocol === 'https:' ? requestHttps : requestHttp;
  const connection = options.createConnection === undefined && { agent: false, ...ADDRESS_TIMEOUT };
  return new Promise((resolve, reject) => {
    const request = send(url, { ...connection, rejectUnauthorized: true, ...options }, resolve);
    onRequest?.(request);
    request.on('error', reject).end(body);
  });
}

/** Resolves to undefined if the body exceeds `max_bytes`. */
export async function readBody(response: IncomingMessage, max_bytes: number): Promise<Buffer | undefined> {
  const parts: Uint8Array[] = [];
  let length = 0;
  for await (const part of response as AsyncIterable<Uint8Array>) {
    parts.push(part);
    length += part.length;
    // Leaving the loop closes the connection.
    if (length > max_bytes) return undefined;
  }
  return Buffer.concat(parts);
}
