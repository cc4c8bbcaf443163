import { readFileSync } from 'node:fs';

/**
 * With PAXOSD_KEY_FILE and PAXOSD_CLIENT in the environment all nodes of tests have a key, and whoever speaks to them shows
 * a token; `test/integration/with-key.test.ts` runs tests so. This one is for those who speak by hand.
 */
export function testToken(): string | undefined {
  const path = process.env['PAXOSD_CLIENT'];
  if (path === undefined || path === '') return undefined;
  return /^token (.+)$/m.exec(readFileSync(path, 'utf8'))?.[1];
}

/** A text that begins with a hello by hand, which shows the token. */
export function withToken(text: string): string {
  const token = testToken();
  return token === undefined ? text : text.replace('{"type":11}', JSON.stringify({ type: 11, token }));
}

/** Messages of which the first shows the token. */
export function withTokenInFirst(messages: readonly object[]): object[] {
  const [first, ...others] = messages;
  const token = testToken();
  return first === undefined || token === undefined ? [...messages] : [{ ...first, token }, ...others];
}

/** What agents of this process are started with. */
export function testKey(): { key?: string } {
  const key = process.env['PAXOSD_KEY_FILE'];
  return key === undefined || key === '' ? {} : { key };
}

/** Flags of nodes on machines of their own, whose status is asked for from here without TLS. */
export function plainFlags(): string[] {
  return testToken() === undefined ? [] : ['--plain', 'all'];
}

/** What a request over HTTP has in its head. */
export function authorizationHeader(): { authorization?: string } {
  const token = testToken();
  return token === undefined ? {} : { authorization: `Bearer ${token}` };
}
