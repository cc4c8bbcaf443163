/**
 * Rewrites the heads of requests and responses in HTTP mode. Headers that apply to a single connection are
 * removed, and the client's address is added.
 *
 * The program trusts the proxy, so two things must hold. A client cannot forge its address or scheme:
 * forwarding headers count only if the peer is a trusted load balancer. And the program finds the end of a
 * request where the proxy does, or a client could hide a second request, with forged headers, in the body of
 * the first.
 */
import type { IncomingMessage } from 'node:http';
import { isIP } from 'node:net';
import { formatAddress } from '../../core/types/address.js';
import { plainHost } from '../../net/common/hosts.js';
import { hasToken, type ResponseHead } from './http-response-parser.js';
import type { Endpoints } from './proxy-protocol.js';
import type { TrustedHosts } from './trusted-hosts.js';

/** Headers that apply to one connection only (RFC 9110, section 7.6.1). */
const HOP_BY_HOP = new Set(['connection', 'keep-alive', 'proxy-connection', 'te', 'trailer', 'upgrade']);

/** `Connection` cannot remove these, or the program would delimit the request differently than the proxy. */
const FRAMING = new Set(['host', 'content-length', 'transfer-encoding']);

/** Headers in which programs look for the client's address or scheme. CGI treats `_` and `-` alike. */
const FORWARDING =
  /^(x[-_]forwarded([-_].*)?|forwarded([-_]for)?|(x[-_])?(real|client|true[-_]client|cluster[-_]client|cf[-_]connecting)[-_]ip)$/;

/** The headers that a trusted load balancer may pass to the program. */
const TRUSTED = /^(forwarded|x-forwarded-(?!for$|proto$)[a-z-]+)$/;

/** Programs expect no body with these methods. */
export const WITHOUT_BODY = new Set(['GET', 'HEAD', 'DELETE', 'OPTIONS', 'TRACE']);

const TOKEN = /^[\w!#$%&'*+.^`|~-]+$/;
const TARGET = /^[!-\xff]+$/;
const VALUE = /^[\t -~\x80-\xff]*$/;

export function hasForwardingHeader({ headers }: IncomingMessage): boolean {
  return Object.keys(headers).some((name) => FORWARDING.test(name));
}

export function hasBody({ headers }: IncomingMessage): boolean {
  return headers['transfer-encoding'] !== undefined || Number(headers['content-length'] ?? 0) > 0;
}

/**
 * Whether the request's upgrade is passed to the program. Other upgrades are ignored, as RFC 9110 allows:
 * requests inside HTTP/2 or TLS would reach the program with forged headers.
 */
export function isUpgrade(request: IncomingMessage): boolean {
  const { upgrade, connection = '' } = request.headers;
  if (upgrade === undefined || !/(^|,)\s*upgrade\s*(,|$)/i.test(connection)) return false;
  return !hasBody(request) && !/\b(h2c?|http|tls)\b/i.test(upgrade);
}

/** `name` and the value of `Connection` are in lower case. */
function isHopByHop(name: string, connection: string): boolean {
  return HOP_BY_HOP.has(name) || (hasToken(connection, name) && !FRAMING.has(name));
}

/**
 * Returns the head that the program receives, or undefined if the program could parse it differently than
 * the proxy. `peer` is the other end of the request's connection. `trusted` is given only if it contains
 * the peer.
 */
export function requestHead(
  request: IncomingMessage,
  peer: Endpoints,
  trusted: TrustedHosts | undefined,
): Buffer | undefined {
  const { headers, method = '', url = '' } = request;
  const { 'content-length': length, 'transfer-encoding': coding } = headers;
  if (!TOKEN.test(method) || !TARGET.test(url)) return undefined;
  const is_end_ambiguous =
    coding !== undefined && (length !== undefined || !/^([\w-]+ *, *)*chunked$/i.test(coding));
  if (is_end_ambiguous) return undefined;
  const copied = copiedHeaderLines(request, trusted !== undefined);
  if (copied === undefined) return undefined;
  let head = `${method} ${url} HTTP/1.1\r\n${copied}${forwardingHeaderLines(request, peer, trusted)}`;
  if (headers.host === undefined) {
    head += `Host: ${formatAddress({ address: peer.local_address, port: String(peer.local_port) })}\r\n`;
  }
  if (coding !== undefined) head += `Transfer-Encoding: ${coding}\r\n`;
  // Trailers are passed on, but transfer codings are not.
  if (request.httpVersion !== '1.0' && listIn(headers['te']).includes('trailers')) head += 'TE: trailers\r\n';
  const mode = isUpgrade(request) ? `Upgrade\r\nUpgrade: ${headers.upgrade}` : 'keep-alive';
  return Buffer.from(`${head}Connection: ${mode}\r\n\r\n`, 'latin1');
}

/**
 * Returns the client's headers that the program receives unchanged, or undefined if any header is invalid.
 */
function copiedHeaderLines(
  { headers, rawHeaders: fields }: IncomingMessage,
  is_trusted: boolean,
): string | undefined {
  const connection = headers.connection?.toLowerCase() ?? '';
  let lines = '';
  for (let i = 0; i < fields.length; i += 2) {
    const name = fields[i] ?? '';
    const value = fields[i + 1] ?? '';
    const lower = name.toLowerCase();
    if (!TOKEN.test(name) || !VALUE.test(value)) return undefined;
    if (lower === 'transfer-encoding' || isHopByHop(lower, connection)) continue;
    if (!FORWARDING.test(lower) || (is_trusted && TRUSTED.test(lower))) lines += `${name}: ${value}\r\n`;
  }
  return lines;
}

/** Returns the headers with the client's address and scheme. Only a trusted peer can influence them. */
function forwardingHeaderLines(
  { headers }: IncomingMessage,
  peer: Endpoints,
  trusted: TrustedHosts | undefined,
): string {
  const address = trusted
    ? clientIn(listIn(headers['x-forwarded-for']), peer.address, trusted)
    : peer.address;
  const scheme = (trusted && listIn(headers['x-forwarded-proto']).at(-1)) ?? 'http';
  return `X-Forwarded-For: ${address}\r\nX-Real-IP: ${address}\r\nX-Forwarded-Proto: ${scheme}\r\n`;
}

function listIn(value: string | string[] | undefined): string[] {
  return String(value ?? '')
    .split(',')
    .map((item) => item.trim())
    .filter((item) => item !== '');
}

/**
 * Each load balancer appends its peer to the chain. Everything to the left of the first untrusted address,
 * counted from the right, may have been written by the client.
 */
function clientIn(chain: readonly string[], peer: string, trusted: TrustedHosts): string {
  let client = peer;
  for (const item of chain.toReversed()) {
    // Some load balancers append the port.
    const [, bracketed, dotted] = /^(?:\[(.+)\](?::\d+)?|([\d.]+):\d+)$/.exec(item) ?? [];
    const address = plainHost(bracketed ?? dotted ?? item);
    if (isIP(address) === 0) break;
    client = address;
    if (!trusted.has(client)) break;
  }
  return client;
}

/**
 * Returns the headers that the client receives. Node.js chooses the framing for the client's HTTP version,
 * and throws on `Trailer` unless that is chunked.
 */
export function responseHeaders(
  { fields, connection = '', content_length }: ResponseHead,
  is_chunked: boolean,
): string[] {
  const kept: string[] = [];
  for (let i = 0; i < fields.length; i += 2) {
    const name = fields[i] ?? '';
    const lower = name.toLowerCase();
    const is_framing = lower === 'content-length' || lower === 'transfer-encoding';
    const is_passed = lower === 'trailer' ? is_chunked : !is_framing && !isHopByHop(lower, connection);
    if (is_passed) kept.push(name, fields[i + 1] ?? '');
  }
  // Node.js re-encodes a Content-Disposition that follows Content-Length, which damages UTF-8 file names.
  if (content_length !== undefined) kept.push('Content-Length', content_length);
  return kept;
}

/** Node.js can send only some interim responses, and only with some headers. */
export function interimHead(head: ResponseHead): Buffer {
  const fields = responseHeaders(head, false).map((text, i) => (i % 2 === 0 ? `${text}: ` : `${text}\r\n`));
  return Buffer.from(`HTTP/1.1 ${head.status} ${head.reason}\r\n${fields.join('')}\r\n`, 'latin1');
}
