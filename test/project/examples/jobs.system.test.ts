import { rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { itSlow } from '../../support/depth.js';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import { eventually, type Program } from '../../support/process.js';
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
    const send = async (op: string, more: object = {}): Promise<unknown> => {
      const response = await app.handle({ op, ...more });
      return response.startsWith('error: ') ? response : JSON.parse(response);
    };

    const file = join(tmpdir(), `paxosd-jobs-${process.pid}`);
    afterEach(() => rm(file, { force: true }));

    const start = useRuns();
    beforeEach(async () => {
      app = await start('python3', 'examples/jobs/app.py');
    });

    it('assigns each attempt to one worker and sets a job aside at its failure limit', async () => {
      for (const job of ['a', 'b']) await send('put', { job, limit: 2 });
      expect(await send('take')).to.include({ id: 1, attempt: 1, job: 'a' });
      expect(await send('take')).to.include({ id: 2, attempt: 1, job: 'b' });
      expect(await send('take')).to.equal(null);
      expect(await send('finish', { id: 2, attempt: 1 })).to.equal(null);
      await app.pass(9_999);
      // The worker renews its lease.
      await send('renew', { id: 1, attempt: 1 });
      await app.pass(9_999);
      expect(await send('take')).to.equal(null);
      await app.pass(1);
      expect(await send('finish', { id: 1, attempt: 1 })).to.equal('error: attempt 1 at job 1 is over');
      expect(await send('take')).to.include({ id: 1, attempt: 2 });
      expect(await send('finish', { id: 1, attempt: 1 })).to.equal('error: attempt 1 at job 1 is over');
      await send('give_back', { id: 1, attempt: 2 });
      // Returning a job does not count as a failure.
      expect(await send('take')).to.include({ id: 1, attempt: 3, failures: 1 });
      await send('fail', { id: 1, attempt: 3, reason: 'too large' });
      await app.pass(10_000);
      const set_aside = {
        waiting: 0,
        planned: 0,
        taken: [],
        aside: 1,
        failed: [{ id: 1, reason: 'too large' }],
      };
      expect(await send('look')).to.deep.equal(set_aside);
      await send('retry', { id: 1 });
      expect(await send('take')).to.include({ id: 1, attempt: 4, failures: 0 });
    });

    it('delays a scheduled job until its time, unless it is dropped', async () => {
      const at_ms = app.now_ms + 5_000;
      for (const job of ['a', 'b', 'c']) await send('put', { job, at_ms: job === 'c' ? app.now_ms : at_ms });
      expect(await send('take')).to.include({ id: 3 });
      await send('drop', { id: 2 });
      await app.pass(4_999);
      expect(await send('look')).to.include({ waiting: 0, planned: 1 });
      await app.pass(1);
      expect(await send('take')).to.include({ id: 1, job: 'a' });
      expect(await send('take')).to.equal(null);
    });

    it('loads the snapshot of a release without alarms', async () => {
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
      await send('look');
      await app.pass(100);
      expect(await send('take')).to.include({ id: 1, attempt: 2, reason: 'its worker has died' });
      // Clients of that release give up a job whose count has not changed. The worker still retains the job.
      const { taken } = (await send('look')) as { taken: [{ count: number }] };
      await send('give_up', { id: 1, attempt: 2, count: taken[0].count });
      expect(await send('finish', { id: 1, attempt: 2 })).to.equal(null);
    });

    it('restores its state from a snapshot and rejects invalid requests', async () => {
      for (const job of ['a', 'b', 'c']) await send('put', { job, limit: 1 });
      await send('take');
      await send('fail', { id: 1, attempt: 1 });
      await send('take');
      await send('put', { job: 'c', at_ms: app.now_ms + 1 });
      const before = await app.read({ op: 'look' });
      expect([await app.save(file), await app.load(file)]).to.deep.equal(['', '']);
      expect(await app.read({ op: 'look' })).to.equal(before);
      expect(await send('put', { job: 'd' })).to.deep.equal({ id: 5 });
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
      ]) {
        expect(await app.handle(value), JSON.stringify(value)).to.match(/^error: say /);
      }
      expect(await app.handle({ op: 'put', job: 'x'.repeat(100_001) })).to.include(
        'at most 100000 characters',
      );
      expect(await app.read({ op: 'take' })).to.match(/^error: /);
    });
  });

  const cluster = useClusters();

  itSlow('completes every job despite the failure of the leader and a worker', async () => {
    const example = await Example.start('jobs', cluster);
    await example.type();
    const client = example.all.client();
    const send = async (request: object): Promise<unknown> =>
      JSON.parse((await client.request(JSON.stringify(request))).value);
    const jobs = Array.from({ length: 8 }, (_, i) => `job-${i}`);
    await Promise.all(jobs.map((job) => send({ op: 'put', job })));
    const take = JSON.stringify({ op: 'take', lease_ms: 300 });
    const pending = { ...client.session!, value: take };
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
    // A client that missed the response gets the same job when it retries.
    expect((await client.askAgain(pending)).value).to.equal(lost);
    for (const worker of workers) expect(await worker.ended).to.deep.include({ code: 0 });
    const expected = jobs.map(
      (job, i) => `${i + 3} ${(JSON.parse(lost) as Job).id === i + 3 ? 2 : 1} ${job}`,
    );
    expect(done().sort()).to.deep.equal(expected.sort());
    expect(await send({ op: 'look' })).to.deep.include({ waiting: 0, taken: [], aside: 0 });
  });
});
