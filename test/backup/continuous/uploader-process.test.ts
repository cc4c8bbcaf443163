import { expect } from 'chai';
import { fork, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { PROJECT } from '../../support/project.js';

describe('continuous backup: the uploader process', () => {
  let child: ChildProcess;
  afterEach(() => child.kill('SIGKILL'));

  it('exits if its node has died before its modules were loaded', async () => {
    child = fork(`${PROJECT}dist/src/backup/continuous/main.js`, {
      execArgv: [],
      stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
    });
    child.disconnect();
    expect(await once(child, 'exit')).to.deep.equal([0, null]);
  });
});
