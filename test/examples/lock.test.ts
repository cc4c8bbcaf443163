import { rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { itIfEvery } from '../faults/support/mode.js';
import { useRuns, type AppRun } from './app-run.js';
import { Example } from './readme.js';
import { TEST_TIMEOUT_MS, useClusters } from '../support/cluster-hooks.js';
import { type Program } from '../support/process.js';

interface Standing {
  readonly token?: number;
  readonly ahead?: number;
  readonly holder: { readonly token: number } | null;
}

describe('examples: locks', function () {
  this.timeout(TEST_TIMEOUT_MS);

  describe('the application', () => {
    let app: AppRun;
    const ask = async (op: string, more: object = {}): Promise<Standing> =>
      JSON.parse(await app.handle({ op, lock: 'a', ...more })) as Standing;

    const file = join(tmpdir(), `paxosd-lock-${process.pid}`);
    afterEach(() => rm(file, { force: true }));

    const begin = useRuns();
    beforeEach(async () => {
      app = await begin('node', 'examples/lock/app.js');
    });

    it('serves who came first, and gives each holder a higher token than all before him', async () => {
      expect(await ask('acquire')).to.deep.include({ token: 1, ahead: 0 });
      expect(await ask('acquire')).to.deep.include({ token: 2, ahead: 1 });
      expect(await ask('acquire')).to.deep.include({ token: 3, ahead: 2 });
      expect(await ask('release', { token: 2 })).not.to.have.property('token');
      expect(await ask('release', { token: 1 })).to.have.nested.property('holder.token', 3);
      expect(await ask('release', { token: 3 })).to.deep.equal({ holder: null });
      // Also when nothing was kept of the lock.
      expect(await ask('acquire')).to.deep.include({ token: 4, ahead: 0 });
    });

    it('takes a lock away from who is silent for a lease, and from nobody else', async () => {
      for (const lease_ms of [100, 300, 100]) await ask('acquire', { lease_ms });
      await app.pass(99);
      expect(await ask('renew', { token: 1 })).to.include({ ahead: 0 });
      // Neither of these is a sign of life from him.
      await ask('renew', { token: 2 });
      await ask('release', { token: 3 });
      await app.pass(99);
      expect(await ask('look', { token: 1 })).to.include({ ahead: 0 });
      await app.pass(100);
      expect(await ask('look', { token: 1 })).to.have.nested.property('holder.token', 2);
      await app.pass(199);
      expect(await ask('look')).to.have.nested.property('holder.token', 2);
      await app.pass(2);
      expect(await ask('look')).to.deep.equal({ holder: null });
      // The next holder isn't harmed by what was to be heard of another one.
      await ask('acquire', { lease_ms: 100 });
      await app.pass(50);
      await ask('release', { token: 4 });
      await ask('acquire', { lease_ms: 100 });
      await app.pass(60);
      expect(await ask('look')).to.have.nested.property('holder.token', 5);
    });

    it('goes on with the state and the clients of a release without alarms', async () => {
      const place = { owner: '', lease_ms: 100, count: 7 };
      const queue = [1, 2].map((token) => ({ token, ...place }));
      await writeFile(file, JSON.stringify({ last_token: 2, queues: [['a', queue]] }));
      expect(await app.load(file)).to.equal('');
      await app.pass(1000);
      // Who waits has seen the same count for a whole lease.
      expect(await ask('break', { token: 1, count: 7 })).to.have.nested.property('holder.token', 1);
      await app.pass(100);
      expect(await ask('look', { token: 2 })).to.include({ ahead: 0 });
    });

    it('hands its state on, and refuses what is no request', async () => {
      await ask('acquire', { owner: 'ann' });
      expect([await app.save(file), await app.load(file)]).to.deep.equal(['', '']);
      expect(await ask('acquire')).to.deep.include({ token: 2, ahead: 1 });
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
      ])
        expect(await app.handle(value), JSON.stringify(value)).to.match(/^error: /);
      expect(await app.read({ op: 'acquire', lock: 'a' })).to.equal('error: only look is a read');
      expect(await app.read({ op: 'look', lock: 'a' })).to.include('"owner":"ann"');
    });
  });

  const cluster = useClusters();

  itIfEvery(
    'stay with their holder when the leader dies, and go to the next when they are lost',
    async () => {
      const example = await Example.start('lock', cluster);
      await example.type();
      await example.program();
      const client = example.all.client();
      const ask = async (request: object): Promise<Standing> =>
        JSON.parse((await client.request(JSON.stringify({ lock: 'build', ...request }))).value) as Standing;
      const hold = (): Program =>
        example.run(
          `node examples/lock/lock.js 7101,7102,7103 build -- sh -c 'echo $LOCK_TOKEN; exec sleep 60'`,
        );
      const tokenOf = (program: Program): Promise<number> =>
        program.until('its lock', () => (program.stdout === '' ? undefined : Number(program.stdout)));

      const { token: dead } = await ask({ op: 'acquire', lease_ms: 300 });
      const first = hold();
      expect(await tokenOf(first)).to.be.above(dead!);
      const second = hold();
      await (await example.all.leader()).kill();
      expect(await ask({ op: 'look' })).to.have.nested.property('holder.token', Number(first.stdout));
      expect(second.stdout).to.equal('');

      await ask({ op: 'release', token: Number(first.stdout) });
      expect(await tokenOf(second)).to.be.above(Number(first.stdout));
      expect(await first.ended).to.deep.include({ code: 75 });
      expect(first.stderr).to.include('the lock is lost');
      expect(await second.end('SIGTERM')).to.deep.include({ code: 143 });
      expect(await ask({ op: 'look' })).to.deep.equal({ holder: null });
    },
  );
});
