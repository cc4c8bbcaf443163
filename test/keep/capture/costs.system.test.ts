import { expect } from 'chai';
import { execFileSync, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import * as fs from 'node:fs';
import { libc } from '../../../src/common/linux.js';
import { adviceFor } from '../../../src/keep/capture/cost-advice.js';
import { Costs } from '../../../src/keep/capture/costs.js';
import { FileReader } from '../../../src/keep/capture/file-reader.js';
import { FrameHeaders } from '../../../src/keep/capture/journals/frame-headers.js';
import { IO_URING, LINUX_AIO, MAPPED } from '../../../src/keep/capture/silence.js';
import { awaitTick } from '../../../src/keep/fs/file-system.js';
import { needsPython } from '../../support/python.js';
import { describeTree, usePair, type Pair } from '../directory/support.js';

const MIB = 2 ** 20;
const LOSS = 'an ignored file is lost at a failover';
const PROT_READ_WRITE = 3;
const MAP_SHARED = 1;

describe('keep, directory: the cost of a cut', () => {
  const cleanUps: (() => void)[] = [];
  afterEach(() => cleanUps.splice(0).forEach((cleanUp) => cleanUp()));
  const newPair = usePair();

  /** Runs `act` before each call of a method, until the test ends. */
  function onCall<T extends object>(target: T, name: keyof T, act: () => void): void {
    const method = target[name] as (...args: unknown[]) => unknown;
    cleanUps.unshift(() => Object.assign(target, { [name]: method }));
    Object.assign(target, {
      [name](...args: unknown[]) {
        act();
        return method.apply(this, args);
      },
    });
  }

  it('reads the same frame headers in bulk as one by one', () => {
    const bytes = randomBytes(MIB);
    const path = newPair().primary.at('wal');
    fs.writeFileSync(path, bytes);
    const fd = fs.openSync(path, 'r');
    cleanUps.push(() => fs.closeSync(fd));
    for (const page_size of [512, 4_096]) {
      const headers = new FrameHeaders(fd);
      for (let offset = 32; offset + 24 <= bytes.length; offset += 24 + page_size) {
        expect(headers.at(offset).compare(bytes, offset, offset + 24)).to.equal(0);
      }
    }
  });

  describe('a large file', () => {
    /** Returns a function that appends to a large file and takes a cut, during which a busy program keeps writing. */
    async function withLargeFile(pair: Pair): Promise<(is_busy: boolean) => Promise<string[]>> {
      const fd = fs.openSync(pair.primary.at('large'), 'a');
      cleanUps.push(() => fs.closeSync(fd));
      fs.ftruncateSync(fd, 8 * MIB);
      await pair.promote();
      await pair.cut();
      let cut = { is_busy: false, passes: [] as string[] };
      onCall(FileReader.prototype, 'compareFile', () => {
        cut.passes.push(pair.is_paused ? 'paused' : 'running');
        if (cut.is_busy && !pair.is_paused) fs.writeSync(fd, 'during');
      });
      return async (is_busy) => {
        cut = { is_busy, passes: [] };
        fs.writeSync(fd, 'before');
        await pair.cut();
        return cut.passes;
      };
    }

    it('is compared once per cut under load, apart from ever rarer tries without a pause', async () => {
      const pair = newPair();
      const write = await withLargeFile(pair);
      for (const paused_cuts of [1, 4, 16]) {
        expect(await write(true)).to.deep.equal(['running', 'paused']);
        for (let i = 0; i < paused_cuts; i++) expect(await write(true)).to.deep.equal(['paused']);
      }
      expect(await pair.replicated()).to.deep.equal(describeTree(pair.primary.path));
    });

    it('is soon compared without a pause again after an occasional background write', async () => {
      const write = await withLargeFile(newPair());
      for (let i = 0; i < 3; i++) {
        expect(await write(true)).to.deep.equal(['running', 'paused']);
        expect(await write(false)).to.deep.equal(['paused']);
        expect(await write(false)).to.deep.equal(['running']);
      }
    });

    it('is compared once without a pause for a single client', async () => {
      const write = await withLargeFile(newPair());
      for (let i = 0; i < 3; i++) expect(await write(false)).to.deep.equal(['running']);
    });

    it('is compared once if its timestamp is from the current clock tick', async () => {
      // This clock always ticks during the self-test, so timestamps count as coarse. It lags until it is waited for.
      const { clockGettime } = libc;
      cleanUps.push(() => Object.assign(libc, { clockGettime }));
      let seconds = 0n;
      let step = 1n;
      libc.clockGettime = (_, time) => {
        seconds += step;
        time.set([seconds, 0n]);
        return 0;
      };
      const pair = newPair();
      const fd = fs.openSync(pair.primary.at('large'), 'a');
      cleanUps.push(() => fs.closeSync(fd));
      await pair.promote();
      step = 0n;
      onCall(Atomics, 'wait', () => (seconds += BigInt(Date.now())));
      const pauses: boolean[] = [];
      onCall(FileReader.prototype, 'compareFile', () => pauses.push(pair.is_paused));
      fs.ftruncateSync(fd, 8 * MIB);
      await pair.cut();
      await pair.cut();
      expect(pauses).to.deep.equal([false]);
    });
  });

  describe('many opened files', () => {
    const NAMES = Array.from({ length: 100 }, (_, i) => `file${i}`);

    async function withOpenedFiles(): Promise<Pair> {
      const pair = newPair();
      for (const name of NAMES) fs.writeFileSync(pair.primary.at(name), 'old');
      await pair.promote();
      awaitTick();
      await pair.cut();
      for (const name of NAMES) fs.readFileSync(pair.primary.at(name));
      return pair;
    }

    /** Changes a file without a modification event. */
    function storeThroughMapping(fd: number): void {
      const address = libc.mmap(0, 1, PROT_READ_WRITE, MAP_SHARED, fd, 0);
      libc.memset(address, 1, 1);
      libc.munmap(address, 1);
    }

    it('share the readings of the event queue, and leave the open set', async () => {
      const pair = await withOpenedFiles();
      const calls = { ioctl: 0, fcntl: 0 };
      for (const name of ['ioctl', 'fcntl'] as const) onCall(libc, name, () => calls[name]++);
      expect([await pair.cut(), await pair.cut()]).to.deep.equal([0, 0]);
      expect(calls.ioctl).to.be.below(NAMES.length / 4);
      expect(calls.fcntl).to.equal(2 * NAMES.length);
    });

    it('hide no writer that stays open', async () => {
      const pair = await withOpenedFiles();
      const fd = fs.openSync(pair.primary.at('file50'), 'r+');
      cleanUps.push(() => fs.closeSync(fd));
      await pair.cut();
      storeThroughMapping(fd);
      expect(await pair.replicated()).to.deep.equal(describeTree(pair.primary.path));
    });

    it('hide no write that precedes a reading of the event queue', async () => {
      const pair = await withOpenedFiles();
      const unwritten = NAMES.slice(0, 6);
      onCall(libc, 'ioctl', () => {
        const name = unwritten.shift();
        if (name === undefined) return;
        const fd = fs.openSync(pair.primary.at(name), 'r+');
        storeThroughMapping(fd);
        fs.closeSync(fd);
      });
      await pair.cut();
      expect(unwritten).to.deep.equal([]);
      expect(await pair.replicated()).to.deep.equal(describeTree(pair.primary.path));
    });
  });

  describe('keep-costly', () => {
    needsPython();

    function fileWith(name: string, contents: string): string {
      const path = newPair().primary.at(name);
      fs.writeFileSync(path, contents);
      return path;
    }

    function newCosts(logged: string[] = []): Costs {
      return new Costs(
        (_, code) => logged.push(code),
        () => [],
      );
    }

    it('gives the median delay, and does not suggest ignoring data that is named like a log', () => {
      const costs = newCosts();
      const path = fileWith('000003.log', '*3\r\n$3\r\nSET\r\n');
      for (const ms of [900, 10, 11, 12, 13, 500]) costs.note(path, 20 * MIB, ms, undefined);
      expect(costs.warnings[0]).to.include('(20 MiB) delays responses by 12 ms').and.include(LOSS);
      expect(costs.warnings[0]).not.to.include('--keep-ignore');
    });

    it('does not suggest ignoring a mapped file', () => {
      const costs = newCosts();
      costs.note(fileWith('data.mdb', ''), MIB, 1, MAPPED);
      expect(costs.warnings[0]).to.include(LOSS).and.not.include('--keep-ignore');
    });

    it("names the settings for asynchronous I/O and for MariaDB's redo log", () => {
      const costs = newCosts();
      const path = fileWith('ib_logfile0', '');
      for (const silence of [LINUX_AIO, IO_URING]) {
        costs.note(path, 96 * MIB, 1, silence);
        expect(costs.warnings[0]).to.include('--innodb-use-native-aio=0').and.include(LOSS);
      }
      expect(adviceFor(path, () => []))
        .to.include('--innodb-log-file-size=4M')
        .and.include(LOSS);
    });

    it('suggests ignoring an access log, and states the loss', () => {
      const path = fileWith(
        'requests',
        '127.0.0.1 - - [01/Jan/2026:10:00:00 +0000] "GET / HTTP/1.1" 200 12\n',
      );
      expect(adviceFor(path, () => []))
        .to.include('--keep-ignore')
        .and.include(LOSS);
    });

    it('suggests ignoring standard error, but not standard output', () => {
      const paths = [fileWith('out', ''), fileWith('err', '')].map((path) => fs.realpathSync(path));
      const descriptors = paths.map((path) => fs.openSync(path, 'a'));
      const child = spawn('cat', { stdio: ['pipe', ...descriptors] });
      cleanUps.push(() => child.kill());
      for (const fd of descriptors) fs.closeSync(fd);
      const suggestions = paths.map((path) => adviceFor(path, () => [child.pid!]).includes('--keep-ignore'));
      expect(suggestions).to.deep.equal([false, true]);
    });

    for (const [mode, setting] of [
      ['truncate', 'journal_mode=WAL'],
      ['wal', 'locking_mode=NORMAL'],
    ] as const) {
      it(`names ${setting} for a database with journal_mode=${mode}`, () => {
        const path = fileWith('db', '');
        const code = 'import sqlite3, sys; sqlite3.connect(sys.argv[1]).executescript(sys.argv[2])';
        execFileSync('python3', ['-c', code, path, `pragma journal_mode=${mode}; create table t (a)`]);
        expect(adviceFor(path, () => []))
          .to.include(setting)
          .and.not.include('--keep-ignore');
      });
    }

    it('reports requests that repeatedly open many files, and logs that once', () => {
      const logged: string[] = [];
      const costs = newCosts(logged);
      costs.noteOpened(5_000, 90);
      expect(costs.warnings).to.deep.equal([]);
      for (let i = 0; i < 10; i++) costs.noteOpened(5_000, 90);
      expect(costs.warnings[0]).to.include('opening 5000 files delays a response by 90 ms');
      expect(logged).to.deep.equal(['keep-costly']);
    });
  });
});
