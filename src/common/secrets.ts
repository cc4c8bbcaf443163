/** The prefixes that identify keys and tokens as secrets. */
export const KEY_PREFIX = 'pxk1';
export const TOKEN_PREFIX = 'pxt1';

const SECRET = new RegExp(`(${KEY_PREFIX}|${TOKEN_PREFIX})\\.[\\w.-]*`, 'g');

/** Redacts keys and tokens, leaving only their prefix. */
export function withoutSecrets(text: string): string {
  return text.replaceAll(SECRET, '$1.…');
}

/** Whether the text contains a key or a token. */
export function containsSecret(text: string): boolean {
  return text.includes(`${KEY_PREFIX}.`) || text.includes(`${TOKEN_PREFIX}.`);
}
