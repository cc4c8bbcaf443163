import { expect } from 'chai';
import { existsSync, mkdirSync } from 'node:fs';
import { FirstRun, servedPath } from '../../../../src/keep/program/health/first-run.js';
import { useTempDirectory } from '../../../support/temp-directory.js';

describe('keep, the record that the program has served', () => {
  const directory = useTempDirectory();

  it('exists before an only voter can acknowledge a write', () => {
    new FirstRun(directory()).noteServing(true);
    expect(existsSync(servedPath(directory()))).to.equal(true);
    expect(new FirstRun(directory()).has_served).to.equal(true);
  });

  it('is stored again by an only voter that finds it, because it may not have been flushed', () => {
    mkdirSync(servedPath(directory()));
    expect(() => new FirstRun(directory()).noteServing(true)).to.throw(/EISDIR/);
  });
});
