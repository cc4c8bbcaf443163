import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { allProcesses, isRunning, processInfo } from '../../src/process/processes.js';
import { eventually } from '../support/process.js';

/** Guards the process group in its argument, and echoes its input. */
const NODE = `
import { AppGuard } from './dist/src/process/app-guard.js';
new AppGuard(() => undefined).watch(Number(process.argv[1]), '');
process.stdin.pipe(process.stdout);
`;

describe('a guard that is killed', () => {
  it('is replaced by one that kills the application when the node dies', async () => {
    const app = spawn('cat', { detached: true });
    const node = spawn(process.execPath, ['--input-type=module', '-e', NODE, `${app.pid}`]);
    const nextGuard = (previous?: number): Promise<number> =>
      eventually('a guard', () =>
        allProcesses().find((pid) => pid !== previous && processInfo(pid)?.parent === node.pid),
      );
    try {
      const first = await nextGuard();
      process.kill(first, 'SIGKILL');
      await nextGuard(first);
      // The echo shows that the node has finished starting the guard.
      node.stdin.write('\n');
      await once(node.stdout, 'data');
      node.kill('SIGKILL');
      await eventually('the exit of the application', () => !isRunning(app.pid!) || undefined);
    } finally {
      node.kill('SIGKILL');
      app.kill('SIGKILL');
    }
  });
});
