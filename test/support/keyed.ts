import { readFileSync } from 'node:fs';
import { firstGroup } from './patterns.js';

/**
 * With PAXOSD_KEY_FILE and PAXOSD_CLIENT set, as in `test/system/integration/with-key.test.ts`, all test nodes have a key and
 * clients must present a token. Returns the token for raw clients.
 */
export function testToken(): string | undefined {
  const path = process.env['PAXOSD_CLIENT'];
  if (path === undefined || path === '') return undefined;
  return firstGroup(/^token (.+)$/m, readFileSync(path, 'utf8'));
}

/** Adds the token to the hello in a raw text. */
export function withToken(text: string): string {
  const token = testToken();
  return token === undefined ? text : text.replace('{"type":11}', JSON.stringify({ type: 11, token }));
}

/** Adds the token to the first message. */
export function withTokenInFirst(messages: readonly object[]): object[] {
  const [first, ...others] = messages;
  const token = testToken();
  return first === undefined || token === undefined ? [...messages] : [{ ...first, token }, ...others];
}

/** The key option for in-process agents. */
export function testKey(): { key?: string } {
  const key = process.env['PAXOSD_KEY_FILE'];
  return key === undefined || key === '' ? {} : { key };
}

/** Flags that let the test reach nodes on other hosts without TLS. */
export function plainFlags(): string[] {
  return testToken() === undefined ? ['--insecure'] : ['--plain', 'all'];
}

export function authorizationHeader(): { authorization?: string } {
  const token = testToken();
  return token === undefined ? {} : { authorization: `Bearer ${token}` };
}
