import { expect } from 'chai';
import { CleanupStack } from '../../../src/cluster/common/cleanup-stack.js';

describe('server, what a node gives back', () => {
  let lines: string[];
  let given: string[];
  let cleanup: CleanupStack;
  beforeEach(() => {
    lines = [];
    given = [];
    cleanup = new CleanupStack((_level, code, text) => lines.push(`${code}: ${text}`));
  });

  it('goes in the opposite order, one after the other', async () => {
    cleanup.add(() => void given.push('lock'));
    cleanup.add(async () => {
      await Promise.resolve();
      given.push('journal');
    });
    cleanup.add(() => void given.push('port'));
    await cleanup.all();
    expect(given).to.deep.equal(['port', 'journal', 'lock']);
  });

  it('goes on past what fails, at once or later, and says so', async () => {
    cleanup.add(() => void given.push('lock'));
    cleanup.add(() => Promise.reject(new Error('the disk is full')));
    cleanup.add(() => {
      throw new Error('the port is gone');
    });
    await cleanup.all();
    expect(given).to.deep.equal(['lock']);
    expect(lines).to.deep.equal([
      'release: cleanup failed during shutdown: the port is gone',
      'release: cleanup failed during shutdown: the disk is full',
    ]);
  });

  it('is given back once, however many ask for it', async () => {
    cleanup.add(() => void given.push('lock'));
    await Promise.all([cleanup.all(), cleanup.all()]);
    await cleanup.all();
    expect(given).to.deep.equal(['lock']);
  });
});
