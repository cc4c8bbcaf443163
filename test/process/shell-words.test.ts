import { execFileSync } from 'node:child_process';
import { expect } from 'chai';
import * as fc from 'fast-check';
import { joinWords, splitWords } from '../../src/process/shell-words.js';

const SIGNS = `a1 \t\n'"\\$\`!#*~;&|<>(){}%=é\u00A0`.split('');
const WORDS = fc.array(fc.string({ unit: fc.constantFrom(...SIGNS) }), { minLength: 1 });

describe('the quoting of a command', () => {
  it('survives splitting', async () => {
    const examples: [string[]][] = [[[String.raw`{"motd":"say \"hi\", it's me"}`, String.raw`^a\\b's`]]];
    await fc.assert(
      fc.property(WORDS, (words) => {
        expect(splitWords(joinWords(words))).to.eql(words);
      }),
      { seed: 1, numRuns: 2_000, examples },
    );
  });

  it('gives a shell the same words', async () => {
    const words = (await fc.sample(WORDS, { seed: 1, numRuns: 200 })).flat();
    const output = execFileSync('/bin/sh', ['-c', joinWords(['printf', String.raw`%s\0`, ...words])]);
    expect(output.toString().split('\0').slice(0, -1)).to.eql(words);
  });
});
