import { expect } from 'chai';
import { readdirSync } from 'node:fs';
import type { FileHandle } from 'node:fs/promises';
import { join } from 'node:path';
import { PaceMonitor, type FlushTimer } from '../../../../src/cluster/members/pace-monitor.js';
import {
  DEADLINE_POLLS,
  NO_DEMAND,
  POLLS_PER_CHECK,
  POLLS_PER_PROBE,
  VolumeMonitor,
  type Demand,
} from '../../../../src/keep/program/files/volume-monitor.js';
import { eventually } from '../../../support/process.js';
import { systemError } from '../../../support/system-faults.js';
import { useTempDirectory } from '../../../support/temp-directory.js';

describe('keep: the volume monitor', () => {
  const top = useTempDirectory('suite');

  /** Monitors two databases on one device. `onCall` receives each check, and each system call of the probe. */
  function monitorWith(
    onCall: (call: string) => Promise<void> | undefined,
    demand = (): Demand => NO_DEMAND,
    timer?: FlushTimer,
  ): [VolumeMonitor, string[]] {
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
      demand,
      timer: () => timer,
      check: async () => onCall('check'),
      create: async () => (await onCall('create'), file as unknown as FileHandle),
    });
    return [monitor, logged];
  }

  it('leaves no file, and accepts a directory that does not exist yet', async () => {
    const volumes = [top(), join(top(), 'missing')].map((directory) => ({ name: directory, directory }));
    const monitor = new VolumeMonitor({ volumes: () => volumes, log: () => undefined });
    for (let i = 0; i <= POLLS_PER_CHECK; i++) await monitor.poll();
    expect(monitor.problem).to.equal(undefined);
    expect(readdirSync(top())).to.deep.equal([]);
  });

  for (const [title, demandAt, probes, checks] of [
    ['without requests', () => NO_DEMAND, 1, POLLS_PER_PROBE / POLLS_PER_CHECK - 1],
    [
      'during a long poll',
      (s) => ({ inputs: 1, responses: 0, longest_wait_ms: 1 + 1_000 * s }),
      2,
      POLLS_PER_PROBE - 2,
    ],
    [
      'with quick requests',
      (s) => ({ inputs: 1, responses: s, longest_wait_ms: 0 }),
      POLLS_PER_PROBE / POLLS_PER_CHECK,
      0,
    ],
    ['while requests wait', (s) => ({ inputs: 1, responses: s, longest_wait_ms: 5_000 }), POLLS_PER_PROBE, 0],
    [
      'while new requests hang beside a long poll',
      (s) => ({ inputs: s, responses: 0, longest_wait_ms: 5_000 }),
      POLLS_PER_PROBE,
      0,
    ],
  ] satisfies [string, (s: number) => Demand, number, number][]) {
    it(`makes ${probes} probes and ${checks} checks a minute ${title}`, async () => {
      const calls: string[] = [];
      let second = 0;
      const [monitor] = monitorWith(
        (call) => void calls.push(call),
        () => demandAt(second),
      );
      for (; second < POLLS_PER_PROBE; second++) await monitor.poll();
      const count = (call: string): number => calls.filter((one) => one === call).length;
      // Each volume is checked, but only one per device is flushed.
      expect(count('flush')).to.deep.equal(probes);
      expect(count('check')).to.deep.equal(2 * checks);
    });
  }

  it('takes a test that writes nothing as evidence of a slow disk, but never of a fast one', async () => {
    let now_ms = 0;
    const durations_ms: Record<string, number> = { flush: 160 };
    const timer = new PaceMonitor({
      leader_timeout_ms: 400,
      test: () => Promise.resolve(),
      work: { poll: () => false },
      now_ms: () => now_ms,
    });
    const onCall = (call: string): undefined => {
      now_ms += durations_ms[call] ?? 0;
    };
    const [monitor] = monitorWith(onCall, undefined, timer);
    for (let i = 0; i <= 10 * POLLS_PER_PROBE; i++) await monitor.poll();
    timer.tick();
    expect(timer.pace).to.equal('moderate');
    expect(timer.is_in_doubt).to.equal(false);
    durations_ms['check'] = 300;
    for (let i = 0; i < POLLS_PER_CHECK; i++) await monitor.poll();
    expect(timer.is_in_doubt).to.equal(true);
  });

  it('reports an idle volume at the first check that fails', async () => {
    let is_broken = false;
    const [monitor] = monitorWith((call) =>
      is_broken ? Promise.reject(systemError('EROFS', call)) : undefined,
    );
    await monitor.poll();
    is_broken = true;
    for (let i = 0; i < POLLS_PER_CHECK; i++) await monitor.poll();
    expect(monitor.problem).to.include('read-only');
  });

  it('reports a check that hangs, until it returns', async () => {
    let thaw: (() => void) | undefined;
    const [monitor] = monitorWith((call) =>
      call === 'check' && thaw === undefined ? new Promise((resolve) => (thaw = resolve)) : undefined,
    );
    for (let i = 0; i < POLLS_PER_CHECK; i++) await monitor.poll();
    const checking = monitor.poll();
    await eventually('the check', () => thaw, { poll_ms: 1 });
    for (let i = 0; i < DEADLINE_POLLS; i++) await monitor.poll();
    expect(monitor.is_hung).to.equal(true);
    expect(monitor.problem?.includes('frozen')).to.equal(true);
    thaw!();
    await checking;
    expect(monitor.problem).to.equal(undefined);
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
