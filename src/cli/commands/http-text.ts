import { readBody, sendRequest } from '../../common/http-client.js';
import { formatAddress, type Address } from '../../index.js';
import type { Credentials } from '../../keys/credentials.js';
import { reasonOf } from '../../net/common/dial.js';
import { printable } from '../../common/logging.js';

/** Unauthorized and Forbidden. */
const REFUSALS: ReadonlySet<number | undefined> = new Set([401, 403]);

export const NOT_A_NODE = 'the server is not a paxosd node; use the address given with --http';
const CLIENT_PORT =
  "this is a node's client port; use the address given with --http " +
  '(the client port plus 1000 under "paxosd cluster")';

/** The node requires a token or rejected the one presented. */
class Refusal extends Error {}

export interface FetchTextOptions {
  readonly timeout_ms: number;
  /** Guards against a server that is not a node. */
  readonly max_bytes: number;
  readonly credentials: Credentials | undefined;
}

export interface FetchTextResult {
  readonly code: number | undefined;
  readonly body: string;
}

/** Sends a GET request to a node. Format rejections with `explainHttp`. */
export async function fetchText(
  { address, port }: Address,
  path: string,
  { timeout_ms, max_bytes, credentials }: FetchTextOptions,
): Promise<FetchTextResult> {
  const signal = AbortSignal.timeout(timeout_ms);
  const url = new URL(`http://${formatAddress({ address, port })}${path}`);
  const transport = credentials && {
    createConnection: () => credentials.connect({ host: address, port: Number(port) }),
    headers: { authorization: `Bearer ${credentials.token}` },
  };
  const response = await sendRequest(url, { ...transport, signal });
  // A response that the deadline interrupts would otherwise report a reset connection.
  const bytes = await readBody(response, max_bytes).finally(() => signal.throwIfAborted());
  if (bytes === undefined) throw new SyntaxError('too long');
  const body = bytes.toString();
  if (REFUSALS.has(response.statusCode)) throw new Refusal(printable(errorIn(body)));
  return { code: response.statusCode, body };
}

/** Extracts the message from a node's JSON error response. */
export function errorIn(body: string): string {
  const parsed = JSON.parse(body) as { readonly error?: unknown } | null;
  return typeof parsed?.error === 'string' ? parsed.error : body;
}

/** Formats a `fetchText` error with its remedy. */
export function explainHttp(
  error: unknown,
  timeout_ms: number,
  credentials: Credentials | undefined,
): string {
  if (!(error instanceof Error)) return String(error);
  if (error instanceof Refusal) {
    return `refused: ${error.message}${credentials === undefined ? '; specify a credentials file: --as FILE' : ''}`;
  }
  const about_keys = credentials?.explain(error);
  if (about_keys !== undefined) return about_keys;
  if (error.name === 'AbortError' || error.name === 'TimeoutError') {
    return `no response within ${timeout_ms} ms; the node may be stopped, overloaded or unreachable`;
  }
  if (error instanceof SyntaxError) return NOT_A_NODE;
  if ('code' in error && typeof error.code === 'string' && error.code.startsWith('HPE_')) {
    return 'rawPacket' in error && isMessage(error.rawPacket) ? CLIENT_PORT : NOT_A_NODE;
  }
  return `cannot connect (${reasonOf(error)}); the node may be stopped or unreachable, or have another --http address`;
}

/** Whether a non-HTTP response looks like an Error message from a node's client port. */
function isMessage(bytes: unknown): boolean {
  return bytes instanceof Uint8Array && /^\{"type":16[,}]/.test(Buffer.from(bytes).toString('latin1'));
}
