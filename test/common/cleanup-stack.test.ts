import { expect } from 'chai';
import { CleanupStack } from '../../src/common/cleanup-stack.js';

describe('CleanupStack', () => {
  let lines: string[];
  let released: string[];
  let cleanup: CleanupStack;
  beforeEach(() => {
    lines = [];
    released = [];
    cleanup = new CleanupStack((_level, code, text) => lines.push(`${code}: ${text}`));
  });

  it('runs the cleanups sequentially in reverse order', async () => {
    cleanup.add(() => void released.push('lock'));
    cleanup.add(async () => {
      await Promise.resolve();
      released.push('journal');
    });
    cleanup.add(() => void released.push('port'));
    await cleanup.all();
    expect(released).to.deep.equal(['port', 'journal', 'lock']);
  });

  it('logs a cleanup that throws or rejects, and continues', async () => {
    cleanup.add(() => void released.push('lock'));
    cleanup.add(() => Promise.reject(new Error('the disk is full')));
    cleanup.add(() => {
      throw new Error('the port is gone');
    });
    await cleanup.all();
    expect(released).to.deep.equal(['lock']);
    expect(lines).to.deep.equal([
      'release: cleanup failed during shutdown: the port is gone',
      'release: cleanup failed during shutdown: the disk is full',
    ]);
  });

  it('runs each cleanup once for concurrent and repeated calls', async () => {
    cleanup.add(() => void released.push('lock'));
    await Promise.all([cleanup.all(), cleanup.all()]);
    await cleanup.all();
    expect(released).to.deep.equal(['lock']);
  });
});
