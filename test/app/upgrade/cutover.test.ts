import { expect } from 'chai';
import type { Event } from '../../../src/core/types/event.js';
import { entry, type Entry } from '../../../src/core/types/ids.js';
import { MessageType } from '../../../src/core/types/message.js';
import { withMutantAsync } from '../../../tools/mutants/switches.js';
import { Cutover } from '../../../src/app/upgrade/cutover.js';
import type { StandbyReport, VoterVersion } from '../../../src/app/upgrade/version-step.js';
import { accepted, agent } from '../../support/make.js';
import { OneAgent } from '../../support/one-agent.js';
import { itWithMutants, loadMutantTests } from '../../support/mutants.js';

/** The leader of three nodes, which runs `old`; the others accept all that it proposes. */
class Harness {
  readonly #one = new OneAgent(0, 3, { has_app: true, app_follows: true });
  #voters: readonly VoterVersion[] = [];
  saves = true;
  /** How an application saves its state: at once, unless a test says otherwise. */
  save = (committed: Entry): Promise<Entry> => Promise.resolve(committed);
  #now_ms = 0;
  #timers: { readonly at_ms: number; readonly run: () => void }[] = [];
  /** From which entry on each state that was saved has answers. */
  readonly answers_from: (number | undefined)[] = [];
  /** Whether it takes up requests. */
  get takesRequests(): boolean {
    return this.#one.state.election.handover === undefined;
  }

  is_sure = true;
  readonly #takeover: Cutover;

  constructor() {
    this.#one.step({ type: 'app-version', version: 'old' }).lead();
    const { state } = this.#one;
    this.#takeover = new Cutover({
      state,
      voters: () => this.#voters,
      driver: { dispatch: (event) => this.#dispatch(event) },
      isSure: () => this.is_sure,
      isNewest: () => true,
      saves: () => this.saves,
      save: (answers_from) => {
        this.answers_from.push(answers_from);
        return this.save(state.learner.committed);
      },
      greetAll: () => undefined,
      handOver: () => undefined,
      allKnow: () => true,
      drawHex: () => '00',
      after: (ms, run) => {
        const timer = { at_ms: this.#now_ms + ms, run };
        this.#timers.push(timer);
        return () => (this.#timers = this.#timers.filter((one) => one !== timer));
      },
      now_ms: () => this.#now_ms,
      log: () => undefined,
    });
    this.#dispatch({ type: 'app-attached', first: entry(0), version: 'old' });
    this.answer(1);
  }

  get failure(): string | undefined {
    return this.#takeover.failure;
  }

  async pass(ms: number): Promise<void> {
    this.#now_ms += ms;
    for (const timer of this.#timers.filter(({ at_ms }) => at_ms <= this.#now_ms)) timer.run();
    await new Promise((resolve) => setImmediate(resolve));
  }

  /** Clients are answered so often more. */
  answer(times: number): void {
    for (; times > 0; times--) {
      const { committed } = this.#one.state.learner;
      this.#one.log('x', committed + 1);
      this.#one.step({ type: 'app-response', entry: committed, value: 'x' });
    }
  }

  #dispatch(event: Event): void {
    const one = this.#one.step(event);
    if (one.of('finished').length > 0) this.#takeover.finished();
    const [proposed] = one.sent(MessageType.AcceptRequest);
    if (proposed === undefined) return;
    const { entry: at, round, request, value } = proposed;
    one.message(1, accepted(at, round, { ...request, value }));
  }

  /** Begins a shutdown while both others run `new`, but have not reported their standbys. */
  stopBeforeReports(): Promise<void> {
    this.#voters = this.#voters.map((voter, i) => (i === 0 ? voter : { ...voter, version: 'new' }));
    return this.#takeover.beforeStop().then(() => this.#takeover.stop());
  }

  /** The others say how they are. Resolves to the version that decides then. */
  async hear(...others: readonly (Partial<StandbyReport> | undefined)[]): Promise<string | undefined> {
    const report = { state: entry(0), agreed: entry(0), is_alike: true, loads: true, is_fresh: false };
    const all = [undefined, ...others].map((standby, i): VoterVersion => {
      const version = standby === undefined ? 'old' : 'new';
      const waits = standby && { ...report, ...standby };
      return { index: agent(i), is_here: true, is_ineligible: false, version, standby: waits };
    });
    this.#voters = all;
    this.#takeover.poll();
    await new Promise((resolve) => setImmediate(resolve));
    return this.#one.state.learner.deciding?.version;
  }
}

/** Which version decides when one member has begun with the state that was saved, and when both have. */
async function takeOver(): Promise<(string | undefined)[]> {
  const harness = new Harness();
  expect(await harness.hear(undefined, undefined)).to.equal('old');
  expect(await harness.hear({}, {}), 'none has begun with a state of the old one').to.equal('old');
  const begun = { state: entry(2), agreed: entry(2) };
  expect(await harness.hear(begun, begun), 'no process waits for the next state').to.equal('old');
  expect(await harness.hear({ is_fresh: true }, { is_fresh: true })).to.equal('old');
  return [await harness.hear(begun, { is_fresh: true }), await harness.hear(begun, begun)];
}

describe('server, another version takes over', () => {
  it('when a majority has begun with the state of the one before', async () => {
    expect(await takeOver()).to.deep.equal(['old', 'new']);
  });

  it('waits as long as the application of the one before has no state to hand on, and clients are answered', async () => {
    const harness = new Harness();
    harness.saves = false;
    await harness.hear(undefined, undefined);
    const later = { state: entry(1), agreed: entry(1) };
    await harness.hear(later, later);
    expect(harness.takesRequests).to.equal(true);
    await harness.hear({}, {});
    expect(harness.takesRequests, 'both have answered alike from the beginning').to.equal(false);
  });

  it('starts before a shutdown even if the reports of the new version arrive only then', async () => {
    const harness = new Harness();
    await harness.hear(undefined, undefined);
    void harness.stopBeforeReports();
    await harness.pass(100);
    await harness.hear({}, {});
    expect(harness.answers_from, 'snapshots for the new version').to.have.length(1);
  });

  it('does not delay a shutdown for long if those reports never arrive', async () => {
    const harness = new Harness();
    await harness.hear(undefined, undefined);
    const stopped = harness.stopBeforeReports();
    await harness.pass(0);
    await harness.pass(1_000);
    await stopped;
    expect(harness.answers_from).to.deep.equal([]);
  });

  it('has begun with a state and most answers before clients have to wait', async () => {
    const harness = new Harness();
    await harness.hear(undefined, undefined);
    await harness.hear({}, {});
    expect([harness.answers_from, harness.takesRequests]).to.deep.equal([[undefined], true]);
    const begun = { state: entry(2), agreed: entry(2) };
    await harness.hear(begun, {});
    expect(harness.takesRequests, 'one has begun with that').to.equal(true);
    await harness.hear(begun, begun);
    harness.answer(1);
    await harness.hear({ is_fresh: true }, { is_fresh: true });
    expect([harness.answers_from, harness.takesRequests]).to.deep.equal([[undefined, 2], false]);
  });

  it('has clients wait for as long as members have taken before to begin with a large state', async () => {
    const harness = new Harness();
    await harness.hear(undefined, undefined);
    await harness.hear({}, {});
    await harness.pass(20_000);
    expect(harness.takesRequests, 'they are beginning with it').to.equal(true);
    const begun = { state: entry(2), agreed: entry(2) };
    await harness.hear(begun, begun);
    await harness.hear({ is_fresh: true }, { is_fresh: true });
    expect(harness.takesRequests).to.equal(false);
    await harness.pass(30_000);
    expect(harness.takesRequests).to.equal(false);
    expect(await harness.hear(begun, begun)).to.equal('new');
  });

  it('lets the one before go on if that never says that it has saved its state', async () => {
    const harness = new Harness();
    const begun = { state: entry(2), agreed: entry(2) };
    await harness.hear(undefined, undefined);
    await harness.hear({}, {});
    await harness.hear(begun, begun);
    harness.save = () => new Promise(() => undefined);
    await harness.hear({ is_fresh: true }, { is_fresh: true });
    expect(harness.takesRequests).to.equal(false);
    await harness.pass(3_000);
    expect(harness.takesRequests).to.equal(true);
  });

  it('reports a failed attempt for as long as a majority runs that version', async () => {
    const harness = new Harness();
    await harness.hear(undefined, undefined);
    harness.save = () => Promise.reject(new Error('not JSON'));
    await harness.hear({}, {});
    await harness.hear({}, {});
    expect(harness.failure).to.equal('the active version cannot save a snapshot: not JSON');
    await harness.hear({}, undefined);
    expect(harness.failure).to.equal(undefined);
  });

  itWithMutants('would be seen to do so with a state that one member has', async () => {
    expect(await withMutantAsync('state_on_one_disk', takeOver)).to.deep.equal(['new', 'new']);
  });

  it('names no version that the process here may have changed by itself', async () => {
    const harness = new Harness();
    harness.is_sure = false;
    expect(await harness.hear(undefined, undefined)).to.equal(undefined);
    harness.is_sure = true;
    expect(await harness.hear(undefined, undefined)).to.equal('old');
  });
});

await loadMutantTests(import.meta.url);
