import { readdirSync, readFileSync } from 'node:fs';
import { decodeMessage } from '../../../../src/wire/codec/codec.js';
import { urlOf } from '../../../support/project.js';

const EXAMPLES = urlOf('schema/examples/');

const DEEP_NESTING = 100_000;

/** Replacements for a field's value: valid or almost valid JSON. */
const ODD_VALUES = [
  ...['null', 'true', 'false', '""', '"7"', '"\\u0000"', '"\\ud800"', '[]', '{}', '[1]', '{"x":null}'],
  ...['-1', '1.5', '1e400', '-1e400', '9007199254740992', '123456789012345678901234567890', '-0', '0.1'],
  ...['00', '01', '+1', '.5', '1.', '1e', '0x10', 'NaN', 'Infinity', '1_000', "'x'", 'x', ''],
  ...['[[[[', '{"a":{"a":{"a":', '"', '"\\x41"', '"\u0000"', '"\t"', '\u2028', '\ufeff1'],
  `${'['.repeat(1_000)}${']'.repeat(1_000)}`,
  `"${'x'.repeat(70_000)}"`,
  `"${'\\u001b[31m'.repeat(20)}"`,
];

/** Keys that no message has, or that every object inherits. */
const ODD_KEYS = [
  '__proto__',
  'constructor',
  'prototype',
  'toString',
  'hasOwnProperty',
  'TYPE',
  '',
  '\u0000',
];

/** Standalone inputs: cases on which parsers disagree, and invalid UTF-8. */
const ODD_TEXTS: readonly (string | Uint8Array)[] = [
  ...[
    'null',
    'true',
    '7',
    '"text"',
    '[]',
    '[1,2]',
    '[[]]',
    '-',
    '1e',
    '"',
    '\\',
    '\u0000',
    '\ufeff{}',
    '\u00a0{}',
  ],
  ...['{,}', '{"a"}', '{"a":}', '{"a" 1}', '{"a":1,}', '{"a":1,,"b":2}', '{a:1}', "{'a':1}", '{"a":1 "b":2}'],
  ...[
    '{"a":/**/1}',
    '{"a":1}//',
    '#{}',
    '{"a":tru}',
    '{"a":nul}',
    '{"a":True}',
    '{"a":undefined}',
    '{"a":\u2028}x',
  ],
  ...['{"\\u":1}', '{"\\ud800x":}', '{"a":"\\u00"}', '{"a":"\\uD83D\\u"}', '{"a":"\u0001"}', '{"a":"\\a"}'],
  ...['{"type":17}', '{"type":-1}', '{"type":1e9}', '{"type":[]}', '{"type":{"type":11}}', '{"type":null}'],
  '['.repeat(DEEP_NESTING),
  `${'{"a":'.repeat(20_000)}1${'}'.repeat(20_000)}`,
  `${'['.repeat(20_000)}{"type":11}${']'.repeat(20_000)}`,
  'x'.repeat(65_000),
  '\u001b[2J\u001b[31m',
  ...[
    [0xff],
    [0xc0, 0x80],
    [0xed, 0xa0, 0x80],
    [0xf4, 0x90, 0x80, 0x80],
    [0xe2, 0x82],
    [0xfe, 0xff, 0x7b, 0x7d],
  ].map((bytes) =>
    Buffer.from([...Buffer.from('{"type":7,"request":{"value":"'), ...bytes, ...Buffer.from('"}}')]),
  ),
  new Uint8Array(0),
  new Uint8Array(1),
  new Uint8Array(65_507),
];

/** Rewrites the sender of a message. */
export type Rename = (text: string) => string;

/** The valid or invalid schema examples of all message types. */
export function examples(kind: 'valid' | 'invalid'): string[] {
  return readdirSync(EXAMPLES).flatMap((type) => {
    const directory = new URL(`${type}/${kind}/`, EXAMPLES);
    return readdirSync(directory).map((file) => readFileSync(new URL(file, directory), 'utf8').trim());
  });
}

/** A seeded generator of 32-bit integers. */
export function numbers(seed: number): () => number {
  let state = seed >>> 0;
  return () => {
    state = (state + 0x9e37_79b9) >>> 0;
    let mixed = Math.imul(state ^ (state >>> 16), 0x21f0_aaad);
    mixed = Math.imul(mixed ^ (mixed >>> 15), 0x735a_2d97);
    return (mixed ^ (mixed >>> 15)) >>> 0;
  };
}

/** Yields the message with each field, at any depth, set to each of `ODD_VALUES` and renamed to each of `ODD_KEYS`. */
function* oddFields(text: string): Generator<string> {
  for (const { index, 0: key } of text.matchAll(/"[a-z]+"\s*:\s*/g)) {
    const from = index + key.length;
    const end = endOfValue(text, from);
    for (const value of ODD_VALUES) yield text.slice(0, from) + value + text.slice(end);
    for (const odd of ODD_KEYS) yield `${text.slice(0, index)}${JSON.stringify(odd)}:${text.slice(from)}`;
    // A duplicate key, whose last value wins.
    yield `${text.slice(0, end)},${key}[]${text.slice(end)}`;
  }
}

/** Returns the end offset of the JSON value that starts at `from`. */
function endOfValue(text: string, from: number): number {
  for (let end = from + 1; end <= text.length; end++) {
    try {
      JSON.parse(text.slice(from, end));
      // A number extends to its last digit.
      if (!/[0-9]/.test(text[end] ?? '')) return end;
    } catch {
      // The value is incomplete.
    }
  }
  return text.length;
}

/**
 * Yields the invalid examples, `ODD_TEXTS`, and each valid example truncated at every byte, with a random bit of every
 * byte flipped, and with unusual fields. Inputs that are still valid messages are omitted, because a node would execute
 * them.
 */
export function* corpus(draw: () => number, rename: Rename = (text) => text): Generator<Uint8Array> {
  const valid = examples('valid').map(rename);
  for (const text of [...examples('invalid').map(rename), ...ODD_TEXTS]) {
    const bytes = Buffer.from(text);
    if (!isMessage(bytes)) yield bytes;
  }
  for (const text of valid) {
    const bytes = Buffer.from(text);
    for (let cut = 1; cut < bytes.length; cut++) yield bytes.subarray(0, cut);
    for (let at = 0; at < bytes.length; at++) {
      const flipped = Buffer.from(bytes);
      flipped[at]! ^= 1 << (draw() % 8);
      if (!isMessage(flipped)) yield flipped;
    }
    for (const odd of oddFields(text)) if (!isMessage(Buffer.from(odd))) yield Buffer.from(odd);
  }
}

/** Whether any line is a valid message, or could be parsed as Done, which stops a node. */
function isMessage(bytes: Uint8Array): boolean {
  const text = Buffer.from(bytes).toString('utf8');
  return /"type"\s*:\s*1\.?5/.test(text) || text.split('\n').some((line) => decodeMessage(line).ok);
}

/** Yields `count` inputs, repeating the corpus with other bit flips as needed. */
export function* manyOf(count: number, seed: number, rename?: Rename): Generator<Uint8Array> {
  const draw = numbers(seed);
  let left = count;
  while (left > 0) {
    for (const bytes of corpus(draw, rename)) {
      if (left-- <= 0) return;
      yield bytes;
    }
  }
}
