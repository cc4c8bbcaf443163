import { expect } from 'chai';
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, mkdirSync, openSync, realpathSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { APP_MARK } from '../../../src/app/runtime/runner/app-run.js';
import { findSharedFile, SharedFileGuard } from '../../../src/app/runtime/shared-files.js';
import { useTempDirectory } from '../../support/temp-directory.js';

const BESIDE_ACTIVE = { is_local: false, is_running: true, has_leader: true, are_all_reachable: true };
const WITHOUT_ACTIVE = { ...BESIDE_ACTIVE, is_running: false };

class Fixture {
  shared: string | undefined = '/srv/bank.db';
  is_held = false;
  now_ms = 0;
  readonly guard = new SharedFileGuard({
    standbyPid: () => (this.is_held ? undefined : 1),
    find: () => Promise.resolve(this.shared),
    usesOwnDirectory: () => Promise.resolve(false),
    hold: () => {
      this.is_held = true;
      return () => (this.is_held = false);
    },
    now_ms: () => this.now_ms,
    log: () => undefined,
  });
}

describe('a standby that shares files with the active version', () => {
  it('stays stopped while a node with the active version may only be restarting', async () => {
    const fixture = new Fixture();
    await fixture.guard.admit();
    fixture.guard.poll(BESIDE_ACTIVE);
    expect(fixture.guard.conflict).to.include('/srv/bank.db');
    fixture.guard.poll({ ...WITHOUT_ACTIVE, are_all_reachable: false });
    expect(fixture.is_held).to.equal(true);
    fixture.guard.poll(WITHOUT_ACTIVE);
    expect([fixture.is_held, fixture.guard.conflict]).to.deep.equal([false, undefined]);
  });

  it('runs after a restart of all nodes, once a leader is known', async () => {
    const fixture = new Fixture();
    await fixture.guard.admit();
    fixture.guard.poll({ ...WITHOUT_ACTIVE, has_leader: false });
    expect([fixture.is_held, fixture.guard.conflict]).to.deep.equal([true, undefined]);
    fixture.guard.poll({ ...WITHOUT_ACTIVE, are_all_reachable: false });
    expect(fixture.is_held).to.equal(false);
  });

  it('is stopped if it opens the file later', async () => {
    const fixture = new Fixture();
    fixture.shared = undefined;
    await fixture.guard.admit();
    expect([fixture.is_held, fixture.guard.admit()]).to.deep.equal([false, undefined]);
    fixture.shared = '/srv/bank.db';
    fixture.now_ms += 2000;
    fixture.guard.poll(BESIDE_ACTIVE);
    await setImmediate();
    expect(fixture.is_held).to.equal(true);
  });

  describe('evidence in /proc', () => {
    const directory = useTempDirectory();
    const children: ChildProcess[] = [];

    afterEach(async () => {
      for (const child of children.splice(0)) {
        child.stdin?.end();
        await once(child, 'exit');
      }
    });

    /** Starts a process that opens `name` with a redirection operator of the shell. */
    async function opening(operator: string, name: string, is_app = true): Promise<number> {
      const script = `exec 3${operator}"$0"; echo; read -r line`;
      const words = [...(is_app ? [APP_MARK] : []), 'sh', '-c', script, join(directory(), name)];
      const child = spawn('env', words, { detached: true });
      children.push(child);
      await once(child.stdout, 'data');
      return child.pid!;
    }

    it('is a modified file that two applications have open for reading and writing', async () => {
      await opening('<>', 'bank.db');
      const standby = await opening('<>', 'bank.db');
      expect(await findSharedFile(standby, 0)).to.equal(join(realpathSync(directory()), 'bank.db'));
      expect(await findSharedFile(standby, Date.now() + 60_000), 'reference data').to.equal(undefined);
    });

    for (const [name, flags] of [
      ['requests.txt', 'a+'],
      ['app.log', 'w+'],
      ['.cache/runtime/code.db', 'w+'],
    ] as const) {
      it(`is not a log or a cache that is open for reading too: ${name} in mode ${flags}`, async () => {
        const path = join(directory(), name);
        mkdirSync(dirname(path), { recursive: true });
        const fd = openSync(path, flags);
        const inheriting = async (): Promise<number> => {
          const words = [APP_MARK, 'sh', '-c', 'echo; read -r line'];
          const child = spawn('env', words, { detached: true, stdio: ['pipe', 'pipe', 'ignore', fd] });
          children.push(child);
          await once(child.stdout!, 'data');
          return child.pid!;
        };
        const [, standby] = await Promise.all([inheriting(), inheriting()]).finally(() => closeSync(fd));
        expect(await findSharedFile(standby, 0)).to.equal(undefined);
      });
    }

    it('is not a shared log file, or a database that only a tool has open too', async () => {
      await opening('>>', 'app.log');
      expect(await findSharedFile(await opening('>>', 'app.log'), 0)).to.equal(undefined);
      await opening('<>', 'own.db', false);
      expect(await findSharedFile(await opening('<>', 'own.db'), 0)).to.equal(undefined);
    });
  });
});
