import { expect } from 'chai';
import { existsSync } from 'node:fs';
import { FirstRun, servedPath } from '../../src/keep/program/health/first-run.js';
import { useTempDirectory } from '../support/temp-directory.js';

describe('keep, the record that the program has served', () => {
  const directory = useTempDirectory();

  it('exists before an only voter can acknowledge a write', () => {
    new FirstRun(directory()).noteServing(true);
    expect(existsSync(servedPath(directory()))).to.equal(true);
    expect(new FirstRun(directory()).has_served).to.equal(true);
  });
});
