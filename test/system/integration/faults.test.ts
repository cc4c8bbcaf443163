import { expect } from 'chai';
import { spawnSync } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { itSlow } from '../../support/depth.js';
import { TEST_APP, TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import type { Cluster, TestNode } from '../../support/cluster.js';
import { paxosd, type Program } from '../../support/process.js';
import { errorCode } from '../../support/process-wire.js';
import { itSlowUnless, lacks } from '../../support/skipping.js';

/** Whether strace is installed and permitted. */
const STRACE = spawnSync('strace', ['-qq', '-o', '/dev/null', 'true']).status === 0;

/** The flush delay of a hung disk, in microseconds. It exceeds every request in these tests. */
const HANGING_US = 4_000_000;

/** The leader checks its disk three times during that delay, and no spurious election occurs. */
const STABLE_LEADER_FLAGS = ['--leader-timeout-ms', '800'];

/** Below the segment size, so that a journal write fails. */
const FILE_LIMIT_KIB = 700;

/** Injects a fault into a node's flushes. */
async function tamper(all: Cluster, node: TestNode, how: string): Promise<Program> {
  const trace = ['-e', 'trace=fdatasync', '-e', `inject=fdatasync:${how}`];
  const command = ['strace', '-f', '-o', '/dev/null', ...trace, '-p', String(node.process.pid)];
  const strace = all.run('strace', command);
  await strace.until('the attachment to the node', () => /attached/.test(strace.stderr) || undefined);
  return strace;
}

describe('integration: disk faults and lost leadership', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();
  const traced = itSlowUnless(lacks('strace', STRACE));

  /** Expects identical logs that contain each of `values` once. */
  async function expectOnce(all: Cluster, values: readonly string[]): Promise<void> {
    const count = await all.settled(all.nodes, values.length);
    const logs = await Promise.all(all.nodes.map((node) => all.log(node, count)));
    for (const log of logs) expect(log).to.eql(logs[0]);
    const found = logs[0]!.map(({ value }) => value).filter((value) => values.includes(value));
    expect(found.sort()).to.eql([...values].sort());
  }

  traced('row 30: a leader whose disk hangs steps down, and a retry succeeds at its successor', async () => {
    const all = await cluster({ nodes: 3, flags: STABLE_LEADER_FLAGS });
    const { raw, id, leader } = await all.session();
    raw.request(1, 'before');
    expect((await raw.next()).value).to.equal('before');
    const { promised_round } = (await leader.status())!;
    const strace = await tamper(all, leader, `delay_enter=${HANGING_US}`);
    raw.request(2, 'while it hangs');
    const { msg } = await leader.process.logged('abdicated');
    expect(msg).to.contain('disk');
    const others = all.nodes.filter((node) => node !== leader);
    const successor = await all.leader(others);
    expect(successor.name).to.not.equal(leader.name);
    expect((await successor.status())!.promised_round).to.be.above(promised_round);
    const again = await all.connect(successor);
    expect((await again.hello(id)).request?.id).to.equal(id);
    again.request(2, 'while it hangs');
    const answer = await again.next();
    expect(answer.value).to.equal('while it hangs');
    await strace.end('SIGTERM');
    await expectOnce(all, ['before', 'while it hangs']);
  });

  itSlow(
    'row 31: a node exits when a journal write exceeds the file size limit, and catches up after a restart',
    async () => {
      const all = await cluster({ nodes: 3 });
      const { follower } = await all.roles();
      await follower.kill();
      const start = paxosd('start', '--data-dir', follower.directory, '--log-format', 'json');
      const limited = all.run('limited', [
        ...['bash', '-c', `ulimit -f ${FILE_LIMIT_KIB} && exec "$@"`, 'limited'],
        ...start,
      ]);
      await limited.logged('started');
      const values = Array.from({ length: 16 }, (_, i) => `${i}:${'x'.repeat(60_000)}`);
      const client = all.client();
      for (const value of values) expect((await client.request(value)).value).to.equal(value);
      expect(await limited.over('the exit of the node')).to.eql({ code: 1, signal: null });
      expect(limited.log('failed')).to.have.length(1);
      await follower.start();
      await expectOnce(all, values);
    },
  );

  itSlow(
    'row 64: a request pending at a deposed leader fails with leadership-lost, and is executed once on retry',
    async () => {
      const all = await cluster({ nodes: 3, app: TEST_APP });
      const { raw, id, leader } = await all.session();
      const release = join(all.directory, 'released');
      raw.request(1, 'counted').request(2, `wait ${release}`);
      expect((await raw.next()).value).to.equal('1:counted');
      await leader.until('an unanswered entry', ({ app }) => 'unanswered' in app && app.unanswered > 0);
      leader.process.signal('SIGSTOP');
      const successor = await all.leader(all.nodes.filter((node) => node !== leader));
      leader.process.signal('SIGCONT');
      expect(errorCode(await raw.next('the response of the deposed leader'))).to.equal('leadership-lost');
      await leader.until('the stop of its application', ({ app }) => app.state === 'stopped');

      await writeFile(release, '');
      const again = await all.connect(successor);
      expect((await again.hello(id)).request?.id).to.equal(id);
      again.request(2, `wait ${release}`).request(1, 'counted').request(3, 'more');
      const answers = new Map((await again.take(3)).map(({ request, value }) => [request?.no, value]));
      expect([...answers].sort()).to.eql([
        [1, '1:counted'],
        [2, 'waited, 1 before'],
        [3, '2:more'],
      ]);
    },
  );
});
