import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { parseEnvironmentFile, readEnvironmentFiles } from '../../src/process/environment-file.js';
import { useTempDirectory } from '../support/temp-directory.js';

/** test/system/package/setup-conditions.test.ts compares the result with that of systemd. */

describe('an environment file', () => {
  const directory = useTempDirectory();

  it('has the quotes, escapes and continuations of systemd, and no expansion', () => {
    for (const [text, value] of [
      ['  A = two words \t\r\n', 'two words'],
      ['A=$HOME # it\'s "all" text', '$HOME # it\'s "all" text'],
      [String.raw`A="say \"hi\" \$x \n \\"`, 'say "hi" $x \\n \\'],
      ["A='a\\b\nB=c'", 'a\\b\nB=c'],
      ['A="one\\\ntwo" \'three\' four', 'onetwothreefour'],
      ['A=one\\\ntwo\\  ', 'onetwo '],
      ['A=1\nA=', ''],
      ['\ufeffB=1\nA=2', '2'],
      ['# B=1\n;C=2\nexport D=3\n4E=5\nno assignment\nA==', '='],
    ] as const) {
      expect(parseEnvironmentFile(text), text).to.eql({ A: value });
    }
  });

  it('is parsed in linear time, even with a long run of blanks inside a value', () => {
    const value = `a${' '.repeat(100_000)}b`;
    const before = process.threadCpuUsage();
    expect(parseEnvironmentFile(`A=${value} `)['A'] === value).to.equal(true);
    expect(process.threadCpuUsage(before).user / 1000, 'the CPU time in ms').to.be.below(500);
  });

  it('does not end a comment or an ignored line at a Unicode line separator, as systemd does not', () => {
    expect(parseEnvironmentFile('# old\u2028A=1\n; old\u2029B=1\nC=1')).to.eql({ C: '1' });
    const before = process.threadCpuUsage();
    expect(parseEnvironmentFile('x\u2028'.repeat(50_000))).to.eql({});
    expect(process.threadCpuUsage(before).user / 1000, 'the CPU time in ms').to.be.below(500);
  });

  it('replaces the variables of an earlier one, and may be missing only if it is optional', () => {
    const [one, two, absent] = ['one', 'two', 'absent'].map((name) => join(directory(), name));
    writeFileSync(one!, 'A=1\nB=1\n');
    writeFileSync(two!, 'B=2\n');
    expect(readEnvironmentFiles([one!, `-${absent}`, `-${two}`])).to.eql({ A: '1', B: '2' });
    expect(() => readEnvironmentFiles([absent!])).to.throw(`cannot read the environment file ${absent}`);
    expect(() => readEnvironmentFiles([`-${directory()}`])).to.throw('cannot read the environment file');
  });
});
