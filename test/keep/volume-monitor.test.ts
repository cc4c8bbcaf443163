import { expect } from 'chai';
import { readdirSync } from 'node:fs';
import type { FileHandle } from 'node:fs/promises';
import { join } from 'node:path';
import {
  DEADLINE_POLLS,
  POLLS_PER_PROBE,
  VolumeMonitor,
} from '../../src/keep/program/files/volume-monitor.js';
import { eventually } from '../support/process.js';
import { systemError } from '../support/system-faults.js';
import { useTempDirectory } from '../support/temp-directory.js';

describe('keep: the volume monitor', () => {
  const top = useTempDirectory('suite');

  /** Monitors two databases on one device. `onCall` receives each system call of the probe. */
  function monitorWith(onCall: (call: string) => Promise<void> | undefined): [VolumeMonitor, string[]] {
    const logged: string[] = [];
    const file = {
      stat: async () => (await onCall('stat'), { dev: 1 }),
      writeFile: async () => onCall('write'),
      datasync: async () => onCall('flush'),
      close: async () => onCall('close'),
    };
    const monitor = new VolumeMonitor({
      volumes: () => ['a.db', 'b.db'].map((name) => ({ name, directory: top() })),
      log: (level, code) => logged.push(`${level} ${code}`),
      create: async () => (await onCall('create'), file as unknown as FileHandle),
    });
    return [monitor, logged];
  }

  it('leaves no file, and accepts a directory that does not exist yet', async () => {
    const volumes = [top(), join(top(), 'missing')].map((directory) => ({ name: directory, directory }));
    const monitor = new VolumeMonitor({ volumes: () => volumes, log: () => undefined });
    await monitor.poll();
    expect([monitor.problem, readdirSync(top())]).to.deep.equal([undefined, []]);
  });

  it('flushes a healthy device once in several polls', async () => {
    let flushes = 0;
    const [monitor] = monitorWith((call) => void (flushes += Number(call === 'flush')));
    for (let i = 0; i < 3 * POLLS_PER_PROBE; i++) await monitor.poll();
    expect(flushes).to.equal(3);
  });

  for (const [call, code, remedy] of [
    ['create', 'EROFS', 'read-only'],
    ['create', 'EACCES', 'write access'],
    ['write', 'EDQUOT', 'quota'],
    ['flush', 'EIO', 'kernel log'],
    ['create', 'EMFILE', undefined],
  ] as const) {
    it(`${remedy === undefined ? 'ignores' : 'reports once'} ${code}`, async () => {
      let is_broken = true;
      const [monitor, logged] = monitorWith((one) =>
        is_broken && one === call ? Promise.reject(systemError(code, call)) : undefined,
      );
      for (let i = 0; i < 3; i++) await monitor.poll();
      if (remedy !== undefined) expect(monitor.problem).to.include('a.db').and.include(remedy);
      is_broken = false;
      await monitor.poll();
      expect(monitor.problem).to.equal(undefined);
      expect(logged).to.deep.equal(remedy === undefined ? [] : ['error keep-volume', 'info keep-volume']);
    });
  }

  it('tolerates slow calls, and reports one that hangs without starting another', async () => {
    const waiting: (() => void)[] = [];
    const [monitor, logged] = monitorWith(() => new Promise((resolve) => waiting.push(resolve)));
    const probe = monitor.poll();
    const wait = async (polls: number): Promise<void> => {
      await eventually('a call', () => waiting[0], { poll_ms: 1 });
      for (let i = 0; i < polls; i++) await monitor.poll();
      expect(waiting).to.have.length(1);
    };
    for (let calls = 0; calls < 3; calls++) {
      await wait(DEADLINE_POLLS - 1);
      waiting.pop()!();
    }
    expect(monitor.problem).to.equal(undefined);
    await wait(3 * DEADLINE_POLLS);
    expect(monitor.problem).to.include('a.db').and.include('frozen');
    for (let calls = 0; calls < 5; calls++) await wait(0).then(() => waiting.pop()!());
    await probe;
    expect(logged).to.deep.equal(['error keep-volume', 'info keep-volume']);
  });
});
