import { InvalidArgumentError } from 'commander';

/** Parses the value of a `--seeds` flag: one seed, or an inclusive range. */
export function parseSeedRange(text: string): [number, number] {
  const [, first, last = first] = /^(\d+)(?:-(\d+))?$/.exec(text) ?? [];
  if (!(Number(first) <= Number(last))) throw new InvalidArgumentError('Expected N or A-B with A <= B.');
  return [Number(first), Number(last)];
}
