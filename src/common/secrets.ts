/** The beginnings of a key's and of a token's text, by which anybody can see that it is a secret. */
export const KEY_MARK = 'pxk1';
export const TOKEN_MARK = 'pxt1';

const SECRET = new RegExp(`(${KEY_MARK}|${TOKEN_MARK})\\.[\\w.-]*`, 'g');

/** Text for a log, an error or a terminal: of a key or a token in it only the beginning is left. */
export function withoutSecrets(text: string): string {
  return text.replaceAll(SECRET, '$1.…');
}

/** Whether there is a key or a token in it. */
export function holdsSecret(text: string): boolean {
  return text.includes(`${KEY_MARK}.`) || text.includes(`${TOKEN_MARK}.`);
}
