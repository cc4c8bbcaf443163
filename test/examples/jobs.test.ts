import { rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { itIfEvery } from '../faults/support/mode.js';
import { TEST_TIMEOUT_MS, useClusters } from '../support/cluster-hooks.js';
import { eventually, type Program } from '../support/process.js';
import { useRuns, type AppRun } from './app-run.js';
import { Example } from './readme.js';

interface Job {
  readonly id: number;
  readonly attempt: number;
}

describe('examples: the job queue', function () {
  this.timeout(TEST_TIMEOUT_MS);

  describe('the application', () => {
    let app: AppRun;
    const ask = async (op: string, more: object = {}): Promise<unknown> => {
      const answer = await app.handle({ op, ...more });
      return answer.startsWith('error: ') ? answer : JSON.parse(answer);
    };

    const file = join(tmpdir(), `paxosd-jobs-${process.pid}`);
    afterEach(() => rm(file, { force: true }));

    const begin = useRuns();
    beforeEach(async () => {
      app = await begin('python3', 'examples/jobs/app.py');
    });

    it('gives each attempt to one worker, and sets aside what has failed too often', async () => {
      for (const job of ['a', 'b']) await ask('put', { job, limit: 2 });
      expect(await ask('take')).to.include({ id: 1, attempt: 1, job: 'a' });
      expect(await ask('take')).to.include({ id: 2, attempt: 1, job: 'b' });
      expect(await ask('take')).to.equal(null);
      expect(await ask('finish', { id: 2, attempt: 1 })).to.equal(null);
      await app.pass(9_999);
      // He lives.
      await ask('renew', { id: 1, attempt: 1 });
      await app.pass(9_999);
      expect(await ask('take')).to.equal(null);
      await app.pass(1);
      expect(await ask('finish', { id: 1, attempt: 1 })).to.equal('error: attempt 1 at job 1 is over');
      expect(await ask('take')).to.include({ id: 1, attempt: 2 });
      expect(await ask('finish', { id: 1, attempt: 1 })).to.equal('error: attempt 1 at job 1 is over');
      await ask('give_back', { id: 1, attempt: 2 });
      // That was no failure.
      expect(await ask('take')).to.include({ id: 1, attempt: 3, failures: 1 });
      await ask('fail', { id: 1, attempt: 3, reason: 'too large' });
      await app.pass(10_000);
      const set_aside = {
        waiting: 0,
        planned: 0,
        taken: [],
        aside: 1,
        failed: [{ id: 1, reason: 'too large' }],
      };
      expect(await ask('look')).to.deep.equal(set_aside);
      await ask('retry', { id: 1 });
      expect(await ask('take')).to.include({ id: 1, attempt: 4, failures: 0 });
    });

    it('keeps a job for its time, unless it is dropped', async () => {
      const at_ms = app.now_ms + 5_000;
      for (const job of ['a', 'b', 'c']) await ask('put', { job, at_ms: job === 'c' ? app.now_ms : at_ms });
      expect(await ask('take')).to.include({ id: 3 });
      await ask('drop', { id: 2 });
      await app.pass(4_999);
      expect(await ask('look')).to.include({ waiting: 0, planned: 1 });
      await app.pass(1);
      expect(await ask('take')).to.include({ id: 1, job: 'a' });
      expect(await ask('take')).to.equal(null);
    });

    it('goes on with the state of a release without alarms', async () => {
      const job = {
        id: 1,
        job: 'a',
        limit: 3,
        attempt: 1,
        failures: 0,
        reason: '',
        worker: 'ann',
        lease_ms: 100,
      };
      await writeFile(file, JSON.stringify([1, [], [{ ...job, count: 4 }], []]));
      expect(await app.load(file)).to.equal('');
      await app.pass(1000);
      await ask('look');
      await app.pass(100);
      expect(await ask('take')).to.include({ id: 1, attempt: 2, reason: 'its worker has died' });
      // Clients of that release give a job up whose count stands still. It is its worker's all the same.
      const { taken } = (await ask('look')) as { taken: [{ count: number }] };
      await ask('give_up', { id: 1, attempt: 2, count: taken[0].count });
      expect(await ask('finish', { id: 1, attempt: 2 })).to.equal(null);
    });

    it('hands its state on, and refuses what is no request', async () => {
      for (const job of ['a', 'b', 'c']) await ask('put', { job, limit: 1 });
      await ask('take');
      await ask('fail', { id: 1, attempt: 1 });
      await ask('take');
      await ask('put', { job: 'c', at_ms: app.now_ms + 1 });
      const before = await app.read({ op: 'look' });
      expect([await app.save(file), await app.load(file)]).to.deep.equal(['', '']);
      expect(await app.read({ op: 'look' })).to.equal(before);
      expect(await ask('put', { job: 'd' })).to.deep.equal({ id: 5 });
      const bad = [
        '',
        '5',
        'null',
        '[]',
        '['.repeat(100_000),
        { op: 'steal' },
        { op: ['put'] },
        { op: 'put' },
      ];
      for (const value of [
        ...bad,
        { op: 'put', job: 5 },
        { op: 'put', job: 'a', limit: true },
        { op: 'look', id: 1 },
      ])
        expect(await app.handle(value), JSON.stringify(value)).to.match(/^error: say /);
      expect(await app.handle({ op: 'put', job: 'x'.repeat(100_001) })).to.include(
        'at most 100000 characters',
      );
      expect(await app.read({ op: 'take' })).to.match(/^error: /);
    });
  });

  const cluster = useClusters();

  itIfEvery('has each job done, though the leader dies, and a worker', async () => {
    const example = await Example.start('jobs', cluster);
    await example.type();
    const client = example.all.client();
    const ask = async (request: object): Promise<unknown> =>
      JSON.parse((await client.request(JSON.stringify(request))).value);
    const jobs = Array.from({ length: 8 }, (_, i) => `job-${i}`);
    await Promise.all(jobs.map((job) => ask({ op: 'put', job })));
    const take = JSON.stringify({ op: 'take', lease_ms: 300 });
    const asked = { ...client.session!, value: take };
    const { value: lost } = await client.request(take);
    const work = (): Program =>
      example.run(
        `python3 examples/jobs/jobs.py 7101,7102,7103 work --drain -- sh -c 'echo $JOB_ID $JOB_ATTEMPT $(cat)'`,
      );
    const workers = [work(), work()];
    const done = (): string[] =>
      workers.flatMap(({ stdout }) => stdout.split('\n').filter((line) => line !== ''));
    await eventually('the first jobs', () => done().length > 2 || undefined);
    await (await example.all.leader()).kill();
    // Whoever hasn't heard the answer gets it again, and no other job.
    expect((await client.askAgain(asked)).value).to.equal(lost);
    for (const worker of workers) expect(await worker.ended).to.deep.include({ code: 0 });
    const expected = jobs.map(
      (job, i) => `${i + 3} ${(JSON.parse(lost) as Job).id === i + 3 ? 2 : 1} ${job}`,
    );
    expect(done().sort()).to.deep.equal(expected.sort());
    expect(await ask({ op: 'look' })).to.deep.include({ waiting: 0, taken: [], aside: 0 });
  });
});
