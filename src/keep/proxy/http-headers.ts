import type { IncomingMessage } from 'node:http';
import { isIP } from 'node:net';
import { formatAddress } from '../../core/types/address.js';
import { plainHost } from '../../net/common/hosts.js';
import type { Endpoints } from './proxy-protocol.js';
import type { TrustedHosts } from './trusted-hosts.js';

/** Headers that apply to one connection only (RFC 9110, section 7.6.1). */
const HOP_BY_HOP = new Set(['connection', 'keep-alive', 'proxy-connection', 'te', 'trailer', 'upgrade']);

/** `Connection` cannot remove these, or the program would delimit the request differently than the proxy. */
const FRAMING = new Set(['host', 'content-length', 'transfer-encoding']);

/** Headers in which programs look for the client's address or scheme. CGI treats `_` and `-` alike. */
const FORWARDING =
  /^(x[-_]forwarded([-_].*)?|forwarded([-_]for)?|(x[-_])?(real|client|true[-_]client|cluster[-_]client|cf[-_]connecting)[-_]ip)$/;

/** Node.js sends a request with another method and no length in chunks, which some servers reject. */
const WITHOUT_BODY = new Set(['GET', 'HEAD', 'DELETE', 'OPTIONS', 'TRACE']);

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

/** Returns the end-to-end headers for which `isKept` is true, as a flat list of names and values. */
function endToEnd(message: IncomingMessage, isKept: (name: string) => boolean): string[] {
  const { rawHeaders: raw, headers } = message;
  const listed = headers.connection?.toLowerCase().split(/\s*,\s*/) ?? [];
  const kept: string[] = [];
  for (let i = 0; i < raw.length; i += 2) {
    const name = raw[i] ?? '';
    const lower = name.toLowerCase();
    const is_hop = HOP_BY_HOP.has(lower) || (listed.includes(lower) && !FRAMING.has(lower));
    if (!is_hop && lower !== 'content-length' && isKept(lower)) kept.push(name, raw[i + 1] ?? '');
  }
  // Node.js re-encodes a Content-Disposition that follows Content-Length, which damages UTF-8 file names.
  if (headers['content-length'] !== undefined) kept.push('Content-Length', headers['content-length']);
  return kept;
}

/** Returns the headers that the program receives. `peer` is the other end of the request's connection. */
export function requestHeaders(request: IncomingMessage, peer: Endpoints, trusted: TrustedHosts): string[] {
  const { headers, method = '' } = request;
  const is_trusted = trusted.has(peer.address);
  const isKept = (name: string): boolean =>
    !FORWARDING.test(name) || (is_trusted && /^(forwarded|x-forwarded-(?!for$|proto$)[a-z-]+)$/.test(name));
  const kept = endToEnd(request, isKept);
  const address = is_trusted
    ? clientIn(listIn(headers['x-forwarded-for']), peer.address, trusted)
    : peer.address;
  const scheme = is_trusted ? listIn(headers['x-forwarded-proto']).at(-1) : undefined;
  kept.push('X-Forwarded-For', address, 'X-Real-IP', address, 'X-Forwarded-Proto', scheme ?? 'http');
  if (headers.host === undefined)
    kept.push('Host', formatAddress({ address: peer.local_address, port: String(peer.local_port) }));
  if (headers['content-length'] === undefined && !hasBody(request) && !WITHOUT_BODY.has(method))
    kept.push('Content-Length', '0');
  if (isUpgrade(request)) kept.push('Connection', 'Upgrade', 'Upgrade', headers.upgrade ?? '');
  return kept;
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

/** Returns the headers that the client receives. Node.js chooses the framing for the client's HTTP version. */
export function responseHeaders(response: IncomingMessage): string[] {
  const is_chunked = response.headers['transfer-encoding']?.toLowerCase() === 'chunked';
  return endToEnd(response, (name) => name !== 'transfer-encoding' || !is_chunked);
}

/** Returns the head of a 101 response as the program sent it. */
export function upgradeHead({ statusMessage = '', rawHeaders }: IncomingMessage): Buffer {
  const lines = rawHeaders.map((text, i) => (i % 2 === 0 ? `${text}: ` : `${text}\r\n`));
  return Buffer.from(`HTTP/1.1 101 ${statusMessage}\r\n${lines.join('')}\r\n`, 'latin1');
}
