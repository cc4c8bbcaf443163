/** The prefixes that identify keys and tokens as secrets. */
export const KEY_MARK = 'pxk1';
export const TOKEN_MARK = 'pxt1';

const SECRET = new RegExp(`(${KEY_MARK}|${TOKEN_MARK})\\.[\\w.-]*`, 'g');

/** Redacts keys and tokens, leaving only their prefix. */
export function withoutSecrets(text: string): string {
  return text.replaceAll(SECRET, '$1.…');
}

/** Whether the text contains a key or a token. */
export function containsSecret(text: string): boolean {
  return text.includes(`${KEY_MARK}.`) || text.includes(`${TOKEN_MARK}.`);
}
