import type { IncomingMessage } from 'node:http';

/** These make a request conditional or partial, so ignoring one would do what the client has ruled out. */
const CONDITIONS = ['if-match', 'if-unmodified-since'];

/** A read may ignore `If-None-Match`, because its only effect there is to omit an unchanged response. */
const CONDITIONS_OF_WRITES = [...CONDITIONS, 'if-none-match', 'content-range', 'if'];

/**
 * Returns why a request asks for something that the API does not implement. Other stores express a
 * compare-and-set or a long poll in these ways, and their clients would take a plain success for one.
 */
export function whyUnsupported({ method, url = '', headers }: IncomingMessage): string | undefined {
  if (url.includes('?')) {
    return 'query parameters are not supported; remove them, or write a "?" in a key or a value as %3F';
  }
  const is_read = method === 'GET' || method === 'HEAD';
  const header = (is_read ? CONDITIONS : CONDITIONS_OF_WRITES).find((name) => name in headers);
  if (header === undefined) return undefined;
  return `the header ${header} is not supported; send the condition to your application as part of the value`;
}
