import { randomInt } from 'node:crypto';

/** A range of value sizes, in bytes. Each round draws another size, so that nothing is tuned to one. */
export type Sizes = readonly [least: number, most: number];

export const SMALL: Sizes = [100, 300];
export const MEDIUM: Sizes = [16_000, 32_000];
/** Just below the size at which a value no longer fits a datagram. */
export const LONG: Sizes = [40_000, 58_000];
export const LARGE: Sizes = [200_000, 400_000];

export function sizeText([least, most]: Sizes): string {
  return least < 1000 ? `${least}–${most} B` : `${least / 1000}–${most / 1000} kB`;
}

const LETTERS = 'abcdefghijklmnopqrstuvwxyz';

/** Lines of words, some of them quoted. As in real text, about one character in fifty needs an escape in JSON. */
export function randomText([least, most]: Sizes): string {
  const length = randomInt(least, most + 1);
  const parts: string[] = [];
  for (let total = 0; total < length;) {
    const word = Array.from({ length: randomInt(2, 10) }, () => LETTERS[randomInt(LETTERS.length)]).join('');
    const part = `${randomInt(50) === 0 ? `"${word}"` : word}${randomInt(10) === 0 ? '\n' : ' '}`;
    parts.push(part);
    total += part.length;
  }
  return parts.join('').slice(0, length);
}
