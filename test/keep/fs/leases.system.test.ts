import { expect } from 'chai';
import { PROJECT, runToEnd } from '../../support/process.js';

describe('a process that tests a file for writers with a lease', () => {
  it('survives the SIGIO that a concurrent writer causes', async () => {
    const script = `
      const { hasNoWriter } = await import('${PROJECT}dist/src/keep/fs/file-system.js');
      hasNoWriter((await import('node:fs')).openSync('${PROJECT}package.json', 'r'));
      process.kill(process.pid, 'SIGIO');`;
    const outcome = await runToEnd([process.execPath, '--input-type=module', '--eval', script]);
    expect(outcome).to.include({ code: 0, signal: null });
  });
});
