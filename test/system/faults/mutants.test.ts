import { expect } from 'chai';
import { useClusters } from '../../support/cluster-hooks.js';
import { preloadEnvironment } from './support/preload-environment.js';
import { expectLinearizable } from './support/history.js';
import { checkedTitle, porcupineMissing } from './support/porcupine.js';
import { expectDurableFirst, expectInLog, load, mixedTimeouts, sameLog } from './support/load.js';
import { FAULTS_TIMEOUT_MS, itSlow } from '../../support/depth.js';
import { itUnless } from '../../support/skipping.js';
import { tamper, NO_STRACE } from './support/strace.js';

const BETWEEN = 40;
const FLUSH_MS = 300;

/** Returns the rejection of a promise as a string. */
function failure(work: Promise<unknown>): Promise<string | undefined> {
  return work.then(
    () => undefined,
    (error: unknown) => String(error),
  );
}

describe(checkedTitle('faults: mutants on real nodes'), function () {
  this.timeout(FAULTS_TIMEOUT_MS);
  const cluster = useClusters();
  const traced = itUnless(NO_STRACE);

  itSlow('the log and linearizability checks detect a quorum of half of the nodes', async () => {
    const all = await cluster({
      nodes: 4,
      app: 'kvapp',
      env: preloadEnvironment({ FAULT_MUTANTS: 'quorum_one_short' }),
    });
    const work = load(all, { put_share: 1 });
    await work.more(BETWEEN);
    const halves = [all.nodes.slice(0, 2), all.nodes.slice(2)] as const;
    await Promise.all(halves[1].map((node) => node.kill()));
    await work.more(BETWEEN);
    await work.stop();
    await Promise.all(halves[0].map((node) => node.kill()));
    await all.start(halves[1]);
    // Only read: the latest puts were acknowledged while this half was down.
    await work.readAll();
    // Each check must detect it independently.
    const log = await sameLog(all);
    expect(() => expectInLog(log, work.acknowledged)).to.throw(/request \d+:\d+/);
    if (porcupineMissing() === undefined) {
      expect(await failure(expectLinearizable(work.history))).to.contain('is not linearizable');
    }
  });

  traced('the durability check detects a vote that is sent before its record is flushed', async () => {
    const all = await cluster({
      nodes: 3,
      default_times: true,
      env: preloadEnvironment({ FAULT_MUTANTS: 'acceptance_not_durable' }),
    });
    // A response can need two slow flushes, so clients with short timeouts might only reconnect.
    const work = load(all, { echo: true, ...mixedTimeouts(all) });
    await work.more(BETWEEN);
    await all.leader();
    const how = `delay_enter=${FLUSH_MS * 1000}`;
    await Promise.all(all.nodes.map((node) => tamper(all, node, 'fdatasync', how)));
    const start = work.history.now();
    await work.more(BETWEEN);
    const check = (): void => expectDurableFirst(work, start, work.history.now(), FLUSH_MS);
    expect(check).to.throw('ms until the response');
    await work.stop();
    await sameLog(all);
  });
});
