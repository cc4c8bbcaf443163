import { rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { itSlow } from '../../support/depth.js';
import { useRuns, type AppRun } from './app-run.js';
import { Example } from './readme.js';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import { type Program } from '../../support/process.js';

interface LockStatus {
  readonly token?: number;
  readonly ahead?: number;
  readonly holder: { readonly token: number } | null;
}

describe('examples: locks', function () {
  this.timeout(TEST_TIMEOUT_MS);

  describe('the application', () => {
    let app: AppRun;
    const send = async (op: string, more: object = {}): Promise<LockStatus> =>
      JSON.parse(await app.handle({ op, lock: 'a', ...more })) as LockStatus;

    const file = join(tmpdir(), `paxosd-lock-${process.pid}`);
    afterEach(() => rm(file, { force: true }));

    const start = useRuns();
    beforeEach(async () => {
      app = await start('node', 'examples/lock/app.js');
    });

    it('grants the lock in FIFO order with increasing tokens', async () => {
      expect(await send('acquire')).to.deep.include({ token: 1, ahead: 0 });
      expect(await send('acquire')).to.deep.include({ token: 2, ahead: 1 });
      expect(await send('acquire')).to.deep.include({ token: 3, ahead: 2 });
      expect(await send('release', { token: 2 })).not.to.have.property('token');
      expect(await send('release', { token: 1 })).to.have.nested.property('holder.token', 3);
      expect(await send('release', { token: 3 })).to.deep.equal({ holder: null });
      // Tokens increase even after the lock's state was deleted.
      expect(await send('acquire')).to.deep.include({ token: 4, ahead: 0 });
    });

    it('revokes a lock only when its holder has not renewed it within the lease', async () => {
      for (const lease_ms of [100, 300, 100]) await send('acquire', { lease_ms });
      await app.pass(99);
      expect(await send('renew', { token: 1 })).to.include({ ahead: 0 });
      // Neither request renews the holder's lease.
      await send('renew', { token: 2 });
      await send('release', { token: 3 });
      await app.pass(99);
      expect(await send('look', { token: 1 })).to.include({ ahead: 0 });
      await app.pass(100);
      expect(await send('look', { token: 1 })).to.have.nested.property('holder.token', 2);
      await app.pass(199);
      expect(await send('look')).to.have.nested.property('holder.token', 2);
      await app.pass(2);
      expect(await send('look')).to.deep.equal({ holder: null });
      // The alarm of a previous holder does not affect the next one.
      await send('acquire', { lease_ms: 100 });
      await app.pass(50);
      await send('release', { token: 4 });
      await send('acquire', { lease_ms: 100 });
      await app.pass(60);
      expect(await send('look')).to.have.nested.property('holder.token', 5);
    });

    it('supports the snapshot and the clients of a release without alarms', async () => {
      const place = { owner: '', lease_ms: 100, count: 7 };
      const queue = [1, 2].map((token) => ({ token, ...place }));
      await writeFile(file, JSON.stringify({ last_token: 2, queues: [['a', queue]] }));
      expect(await app.load(file)).to.equal('');
      await app.pass(1000);
      // The waiting client has seen the same count for a full lease.
      expect(await send('break', { token: 1, count: 7 })).to.have.nested.property('holder.token', 1);
      await app.pass(100);
      expect(await send('look', { token: 2 })).to.include({ ahead: 0 });
    });

    it('restores its state from a snapshot and rejects invalid requests', async () => {
      await send('acquire', { owner: 'ann' });
      expect([await app.save(file), await app.load(file)]).to.deep.equal(['', '']);
      expect(await send('acquire')).to.deep.include({ token: 2, ahead: 1 });
      const bad = [
        '',
        '5',
        'null',
        '[]',
        '{"op":"acquire"}',
        { op: 'steal', lock: 'a' },
        { op: 'look', lock: 5 },
      ];
      for (const value of [
        ...bad,
        { op: 'renew', lock: 'a', token: -1 },
        { op: 'acquire', lock: 'a', owner: {} },
      ]) {
        expect(await app.handle(value), JSON.stringify(value)).to.match(/^error: /);
      }
      expect(await app.read({ op: 'acquire', lock: 'a' })).to.equal('error: only look is a read');
      expect(await app.read({ op: 'look', lock: 'a' })).to.include('"owner":"ann"');
    });
  });

  const cluster = useClusters();

  itSlow(
    'stay with their holder across a leader failure, and pass to the next waiter when lost',
    async () => {
      const example = await Example.start('lock', cluster);
      await example.type();
      await example.program();
      const client = example.all.client();
      const send = async (request: object): Promise<LockStatus> =>
        JSON.parse((await client.request(JSON.stringify({ lock: 'build', ...request }))).value) as LockStatus;
      const hold = (): Program =>
        example.run(
          `node examples/lock/lock.js 7101,7102,7103 build -- sh -c 'echo $LOCK_TOKEN; exec sleep 60'`,
        );
      const tokenOf = (program: Program): Promise<number> =>
        program.until('its lock', () => (program.stdout === '' ? undefined : Number(program.stdout)));

      const { token: dead } = await send({ op: 'acquire', lease_ms: 300 });
      const first = hold();
      expect(await tokenOf(first)).to.be.above(dead!);
      const second = hold();
      await (await example.all.leader()).kill();
      expect(await send({ op: 'look' })).to.have.nested.property('holder.token', Number(first.stdout));
      expect(second.stdout).to.equal('');

      await send({ op: 'release', token: Number(first.stdout) });
      expect(await tokenOf(second)).to.be.above(Number(first.stdout));
      expect(await first.ended).to.deep.include({ code: 75 });
      expect(first.stderr).to.include('the lock is lost');
      expect(await second.end('SIGTERM')).to.deep.include({ code: 143 });
      expect(await send({ op: 'look' })).to.deep.equal({ holder: null });
    },
  );
});
