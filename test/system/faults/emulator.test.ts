import { execFileSync } from 'node:child_process';
import { expect } from 'chai';
import { isOnPath } from '../../support/process.js';
import { describeUnless, lacks } from '../../support/skipping.js';
import { EMULATOR_SOURCE } from './support/emulated-links.js';

function tool(program: string, ...words: string[]): string {
  return execFileSync(program, words, { cwd: EMULATOR_SOURCE, encoding: 'utf8' });
}

describeUnless(lacks('go', isOnPath('go')))('the link emulator', function () {
  this.timeout(180_000);

  it('is formatted with gofmt, and passes go vet', () => {
    expect(tool('gofmt', '-l', '.')).to.equal('');
    expect(tool('go', 'vet', '.')).to.equal('');
  });

  it('passes its unit tests', () => {
    expect(tool('go', 'test', '-buildvcs=false', '.')).to.match(/^ok /);
  });
});
