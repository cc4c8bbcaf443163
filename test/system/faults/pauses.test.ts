import { expect } from 'chai';
import { setTimeout as pause } from 'node:timers/promises';
import { ExecutedError } from '../../../clients/typescript/index.js';
import { TEST_APP, useClusters } from '../../support/cluster-hooks.js';
import { seededRandom } from './support/random.js';
import { preloadEnvironment } from './support/preload-environment.js';
import { checkedTitle } from './support/porcupine.js';
import {
  executedIn,
  expectConsistent,
  mixedTimeouts,
  load,
  SHORT_TIMEOUTS,
  sameLog,
} from './support/load.js';
import { deep, FAULTS_TIMEOUT_MS, itSlow, some } from '../../support/depth.js';
import { itUnless } from '../../support/skipping.js';
import { ONE_DISK_THREAD, tamper, NO_STRACE } from './support/strace.js';

/** Acknowledged requests between two faults. */
const BETWEEN = 30;

/** Pause durations: around the leader timeout, and far above it. */
const PAUSES_MS = deep([300, 2_000, 500], [300, 2_000, 500, 30_000]);

/** The number of times that a node is paused or resumed. */
const TOGGLES = deep(25, 1_000);
const MAX_BETWEEN_TOGGLES_MS = 300;

/** Commands for a response near the datagram limit, and for one above the line limit. */
const LARGE = 'large 60000';
const TOO_LARGE = 'large 20000000';
const LARGE_AT_ONCE = 100;

describe(checkedTitle('faults: paused processes'), function () {
  this.timeout(FAULTS_TIMEOUT_MS);
  const cluster = useClusters();
  const traced = itUnless(NO_STRACE);

  for (const pause_ms of PAUSES_MS) {
    itSlow(
      `row 5: a leader that is paused for ${pause_ms} ms returns no stale response after it resumes`,
      async () => {
        const all = await cluster({ nodes: 3, app: 'kvapp' });
        const work = load(all, mixedTimeouts(all));
        for (let i = 0; i < deep(pause_ms < 2_000 ? 2 : 1, 5); i++) {
          await work.more(BETWEEN);
          const leader = await all.leader();
          leader.process.signal('SIGSTOP');
          await pause(pause_ms);
          if (pause_ms >= 2_000) {
            const successor = await all.leader(all.nodes.filter((node) => node !== leader));
            expect(successor.name).to.not.equal(leader.name);
          }
          leader.process.signal('SIGCONT');
          await all.leader();
        }
        await work.more(BETWEEN);
        await expectConsistent(all, work);
      },
    );
  }

  itSlow('row 6: a paused follower starts no election when it resumes with queued heartbeats', async () => {
    const all = await cluster({ nodes: 3, app: 'kvapp', default_times: true });
    const { leader, followers } = await all.roles();
    const work = load(all);
    await work.more(BETWEEN);
    const { promised_round } = (await leader.status())!;
    // Followers may have been candidates in the first election.
    const elections = followers.map((follower) => follower.process.log('standing').length);
    for (const follower of followers) {
      follower.process.signal('SIGSTOP');
      // Several leader timeouts.
      await pause(1_500);
      await work.more(BETWEEN);
      follower.process.signal('SIGCONT');
      const { entries } = (await leader.status())!;
      await follower.until('its catch-up', ({ entries: own }) => own.chosen >= entries.chosen);
    }
    await expectConsistent(all, work);
    for (const node of all.nodes) expect((await node.status())!.promised_round).to.equal(promised_round);
    expect(followers.map((follower) => follower.process.log('standing').length)).to.eql(elections);
  });

  for (const [where, calls, n] of some(1, [
    ['between flush and send', 'fdatasync', 10],
    ['between the arrival of a quorum and the reply', 'recvmsg,recvmmsg', 40],
    ['between two sends', 'sendmsg,sendmmsg', 40],
  ] as const)) {
    traced(`row 7: history stays consistent when the leader is paused ${where} and deposed`, async () => {
      const all = await cluster({ nodes: 3, app: 'kvapp', env: ONE_DISK_THREAD });
      const work = load(all, mixedTimeouts(all));
      await work.more(BETWEEN);
      const leader = await all.leader();
      const strace = await tamper(all, leader, calls, `signal=STOP:when=${n}`);
      const others = all.nodes.filter((node) => node !== leader);
      const successor = await all.leader(others);
      expect(successor.name, 'the leader was stopped').to.not.equal(leader.name);
      await work.more(BETWEEN);
      await strace.end('SIGTERM');
      leader.process.signal('SIGCONT');
      await leader.process.logged('abdicated');
      await all.leader();
      await work.more(BETWEEN);
      await expectConsistent(all, work);
    });
  }

  itSlow(
    `row 8: history stays consistent when random nodes are paused and resumed ${TOGGLES} times`,
    async () => {
      const all = await cluster({ nodes: 3, app: 'kvapp' });
      const work = load(all, mixedTimeouts(all));
      await work.more(BETWEEN);
      const random = seededRandom(all);
      const stopped = new Set<number>();
      for (let i = 0; i < TOGGLES; i++) {
        const index = random.below(all.nodes.length);
        all.nodes[index]!.process.signal(stopped.has(index) ? 'SIGCONT' : 'SIGSTOP');
        if (!stopped.delete(index)) stopped.add(index);
        await pause(random.next() * MAX_BETWEEN_TOGGLES_MS);
      }
      for (const node of all.nodes) node.process.signal('SIGCONT');
      await work.more(BETWEEN);
      await expectConsistent(all, work);
    },
  );

  itSlow('row 9: a leader whose event loop stalls is replaced, and history stays consistent', async () => {
    const stall_ms = 2_000;
    const all = await cluster({
      nodes: 3,
      app: 'kvapp',
      env: preloadEnvironment({ FAULT_STALL: String(stall_ms) }),
    });
    const work = load(all, mixedTimeouts(all));
    for (let i = 1; i <= deep(3, 30); i++) {
      await work.more(BETWEEN);
      const leader = await all.leader();
      // Consecutive signals produce one long stall with a brief gap.
      for (let signals = 0; signals < 1 + (i % 2); signals++) leader.process.signal('SIGUSR2');
      const successor = await all.leader(all.nodes.filter((node) => node !== leader));
      expect(successor.name, 'the stalled leader was deposed').to.not.equal(leader.name);
      await all.leader();
    }
    await work.more(BETWEEN);
    await expectConsistent(all, work);
  });

  itSlow(
    'row 9: concurrent large values are each executed once, and an oversized response yields ExecutedError',
    async () => {
      const all = await cluster({ nodes: 3, app: TEST_APP });
      const client = all.client({ timeout_ms: 60_000, max_in_flight: LARGE_AT_ONCE });
      await client.request('first');
      const values = Array.from({ length: LARGE_AT_ONCE }, (_, i) => `${i}${'x'.repeat(60_000)}`);
      const echoed = values.map((value) => client.request(value));
      const answers = Array.from({ length: LARGE_AT_ONCE }, () => all.client(SHORT_TIMEOUTS).request(LARGE));
      const beyond = client.request(TOO_LARGE).then(
        () => undefined,
        (error: unknown) => error,
      );
      for (const { value } of await Promise.all(answers)) expect(value).to.have.length(60_000);
      const places = (await Promise.all(echoed)).map(({ value }) => Number(value.split(':')[0]));
      expect(new Set(places).size, 'distinct positions').to.equal(values.length);
      expect(await beyond).to.be.instanceOf(ExecutedError);
      const last = await client.request('last');
      expect(last.value).to.equal(`${values.length + 2}:last`);
      const executed = [...executedIn(await sameLog(all)).values()].map(({ value }) => value);
      for (const value of values) expect(executed.filter((one) => one === value)).to.have.length(1);
    },
  );
});
