import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { expect } from 'chai';
import { watchActivity } from '../../src/process/activity.js';

/** After a line of input, a child of the shell computes for 0.3 s of CPU time, and exits. */
const SCRIPT = `echo started; read -r line
  (while read -r stat < /proc/self/stat; set -- $stat; [ $((\${14} + \${15})) -lt 30 ]; do i=0
    while [ $i -lt 5000 ]; do i=$((i + 1)); done
  done)
  echo done; read -r line`;

describe('the activity of a process', () => {
  it('includes the work of children that have exited between two checks', async function () {
    this.timeout(30_000);
    const shell = spawn('sh', ['-c', SCRIPT]);
    try {
      await once(shell.stdout, 'data');
      const isActive = watchActivity(shell.pid!);
      shell.stdin.write('\n');
      await once(shell.stdout, 'data');
      expect([isActive(), isActive()]).to.eql([true, false]);
    } finally {
      shell.stdin.end();
    }
  });
});
