import type { IncomingHttpHeaders } from 'node:http';
import { isIP } from 'node:net';

/**
 * Why a cross-site browser request is rejected; undefined if it is same-origin or not from a browser. Any web
 * page that a user opens can make the browser send requests to a node on the user's network, but the browser
 * labels them with their origin.
 */
export function whyNotFromPage(headers: IncomingHttpHeaders): string | undefined {
  const { origin, host = '' } = headers;
  const site = headers['sec-fetch-site'];
  const is_other = site !== undefined && site !== 'same-origin' && site !== 'none';
  if (!is_other && (origin === undefined || hostOf(origin) === host.toLowerCase())) return undefined;
  if (site === 'same-origin') {
    return `the origin ${origin} does not match the Host header; let the proxy pass that header unchanged`;
  }
  return (
    `cross-site request${origin === undefined ? '' : ` (${origin})`} ` +
    'rejected; send the request from your server instead of the browser'
  );
}

/**
 * Protects against DNS rebinding, in which a page points its own host name at a node and becomes same-origin.
 * Returns an error message unless the Host header is an IP address, a known name or a name that cannot exist
 * in the public DNS.
 */
export function whyNotUnderName(
  host: string | undefined,
  known: () => readonly string[],
): string | undefined {
  const name = nameIn(host);
  const is_local = !name.includes('.') || name.endsWith('.localhost');
  if (name !== '' && (is_local || isIP(name) !== 0 || known().some((one) => one.toLowerCase() === name))) {
    return undefined;
  }
  return (
    `unknown host name "${name}"; use the node's IP address or, if ` +
    'the name is yours, start the node with --http-name and that name'
  );
}

/** Returns the host without its port. */
function nameIn(host = ''): string {
  const [, bracketed, name = ''] = /^(?:\[([^\]]*)\]|([^:]*))(?::\d*)?$/.exec(host.trim()) ?? [];
  return (bracketed ?? name).toLowerCase().replace(/\.$/, '');
}

function hostOf(origin: string): string | undefined {
  return URL.canParse(origin) ? new URL(origin).host : undefined;
}
