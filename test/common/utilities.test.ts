import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { SHELL_PATH, utility } from '../../src/common/utilities.js';
import { useTempDirectory } from '../support/temp-directory.js';

describe('the location of a system utility', () => {
  const directory = useTempDirectory();
  const systemEnv = (): string => utility('env', SHELL_PATH);

  it('is the first executable file in the search path', () => {
    writeFileSync(join(directory(), 'env'), '', { mode: 0o755 });
    expect(utility('env', directory())).to.equal(join(directory(), 'env'));
  });

  it('is never a file without execute permission', () => {
    writeFileSync(join(directory(), 'env'), '', { mode: 0o644 });
    expect(utility('env', directory())).to.equal(systemEnv());
  });

  it('is never a directory', () => {
    mkdirSync(join(directory(), 'env'));
    expect(utility('env', directory())).to.equal(systemEnv());
  });
});
