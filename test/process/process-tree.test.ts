import { expect } from 'chai';
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { newProcessTag } from '../../src/process/process-tags.js';
import { ProcessTree } from '../../src/process/process-tree.js';
import { allProcesses, openFilesOf } from '../../src/process/processes.js';
import { useSystemFaults } from '../support/system-faults.js';

describe('process tree, while reads of /proc fail', () => {
  const useFaults = useSystemFaults();
  const children: ChildProcess[] = [];
  afterEach(() => {
    for (const child of children.splice(0)) child.kill('SIGKILL');
  });

  async function start(env = {}): Promise<number> {
    const child = spawn('cat', { env: { ...process.env, ...env } });
    children.push(child);
    child.stdin.write('started');
    await once(child.stdout, 'data');
    return child.pid!;
  }

  /** Returns undefined after an injected error. */
  function attempt<T>(read: () => T): T | undefined {
    try {
      return read();
    } catch (error) {
      expect(String(error)).to.include('injected fault');
      return undefined;
    }
  }

  it('reports the error or finds every process, and finds them all afterwards', async () => {
    const [faults, older, { env, mark }] = [useFaults(), allProcesses(), newProcessTag('test')];
    const [root, daemon] = [await start(), await start(env)];
    const only = (_: string, path: string): boolean =>
      new RegExp(`^/proc($|/(${root}|${daemon})/)`).test(path);
    await faults.sweep((fault) => {
      faults.arm({ ...fault, only });
      const tree = new ProcessTree({ roots: [root], older, mark });
      const list = (): number[] => {
        tree.update();
        return tree.members.map(({ pid }) => pid);
      };
      // After two scans, a process that was not recognized is never examined again.
      const results = [attempt(list), attempt(list)].filter((pids) => pids !== undefined);
      faults.disarm();
      for (const pids of [...results, list()]) expect(pids).to.have.members([root, daemon]);
      return Promise.resolve();
    });
  });

  it('does not report that no process is left', async () => {
    const root = await start();
    useFaults().arm({ kind: 'ENOMEM', is_lasting: true, skipped: 0 });
    expect(new ProcessTree({ roots: [root] }).kill()).to.equal(true);
  });

  it('omits no open file', async () => {
    const [faults, pid] = [useFaults(), await start()];
    const expected = openFilesOf(pid);
    await faults.sweep((fault) => {
      faults.arm(fault);
      expect(attempt(() => openFilesOf(pid) ?? []) ?? expected).to.deep.equal(expected);
      return Promise.resolve();
    });
  });
});
