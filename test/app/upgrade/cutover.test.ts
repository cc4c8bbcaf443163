import { expect } from 'chai';
import { beginCutover } from '../../../src/app/upgrade/cutover.js';
import type { Event } from '../../../src/core/types/event.js';
import { entry, type Entry } from '../../../src/core/types/ids.js';
import { MessageType } from '../../../src/core/types/message.js';
import { withMutantAsync } from '../../../tools/mutants/switches.js';
import { isQuiesced } from '../../../src/core/handover.js';
import { INITIAL_STATE, type View, type Voter } from '../../../src/app/upgrade/state.js';
import { UpgradeRunner } from '../../../src/app/upgrade/upgrade-runner.js';
import type { StandbyReport } from '../../../src/app/upgrade/version-step.js';
import { accepted, agent } from '../../support/make.js';
import { OneAgent } from '../../support/one-agent.js';
import { itWithMutants, loadMutantTests } from '../../support/mutants.js';

/** The leader of three nodes, which runs `old`. Its peers accept every proposal. */
class Harness {
  readonly #one = new OneAgent(0, 3, { has_app: true, app_follows: true });
  #voters: readonly Voter[] = [];
  saves = true;
  /** Saves the application's state. By default it completes immediately. */
  save = (committed: Entry): Promise<Entry> => Promise.resolve(committed);
  #now_ms = 0;
  #chunk_ms = -Infinity;
  /** The entry of the newest snapshot. */
  #saved = entry(0);
  #timers: { readonly at_ms: number; readonly run: () => void }[] = [];
  /** The first entry whose responses each saved snapshot includes. */
  readonly answers_from: (number | undefined)[] = [];
  /** Whether proposals are not paused. */
  get takesRequests(): boolean {
    return this.#one.state.election.handover === undefined;
  }

  is_confirmed = true;
  readonly #runner: UpgradeRunner;

  constructor() {
    this.#one.step({ type: 'app-version', version: 'old' }).lead();
    const { state } = this.#one;
    this.#runner = new UpgradeRunner({
      beforeBorrowing: () => Promise.resolve(),
      watchProgress: () => () => false,
      state,
      view: () => this.#view,
      driver: { dispatch: (event) => this.#dispatch(event) },
      application: {
        stopBefore: () => undefined,
        retain: () => undefined,
        beforeFinalSnapshot: () => undefined,
      },
      snapshots: {
        newest: entry(0),
        saveNow: async (answers_from) => {
          this.answers_from.push(answers_from);
          this.#saved = await this.save(state.learner.committed);
          return this.#saved;
        },
        saveBefore: () => Promise.resolve(),
      },
      copy: () => Promise.resolve(),
      fetchDigests: () => Promise.resolve(),
      peers: { greetAll: () => undefined },
      handover: {
        forceTransfer: () => undefined,
        drainCalls: (onDrained) => {
          onDrained();
          return () => undefined;
        },
      },
      randomHex: () => '00',
      after: (ms, run) => {
        const timer = { at_ms: this.#now_ms + ms, run };
        this.#timers.push(timer);
        return () => (this.#timers = this.#timers.filter((one) => one !== timer));
      },
      now_ms: () => this.#now_ms,
      log: () => undefined,
    });
    this.#dispatch({ type: 'app-attached', first: entry(0), version: 'old' });
    this.respond(1);
  }

  get #view(): Omit<View, 'now_ms'> {
    const { state } = this.#one;
    const { committed, active_version: active } = state.learner;
    const ability = this.saves ? 'can-save' : 'lacks-save';
    return {
      ...{ self: agent(0), leader: agent(0), round: state.proposer.term?.round, voters: this.#voters },
      ...{
        committed,
        active,
        needed_voters: 2,
        leader_timeout_ms: 400,
        request_timeout_ms: 5_000,
        knows_version: true,
        unsupported: undefined,
      },
      ...{ is_quiesced: isQuiesced(state), is_pausing: false, is_transferring: false },
      ...{ closes: true, is_everywhere: true },
      inherited: 0,
      chunk_ms: this.#chunk_ms,
      can_name: true,
      has_versions: true,
      app: {
        saves: true,
        obstacle: undefined,
        is_stopped: false,
        is_replaced: false,
        ...{ version: 'old', is_confirmed: this.is_confirmed, ability, applied: committed },
        ...{ saved: this.#saved, is_small: true, may_activate: false, crash: undefined },
      },
    };
  }

  get failure(): string | undefined {
    return this.#runner.state.failure?.reason;
  }

  async pass(ms: number): Promise<void> {
    this.#now_ms += ms;
    for (const timer of this.#timers.filter(({ at_ms }) => at_ms <= this.#now_ms)) timer.run();
    this.#runner.poll();
    await new Promise((resolve) => setImmediate(resolve));
  }

  /** Sends a chunk of a snapshot every ten seconds. */
  async sendFor(ms: number): Promise<void> {
    for (let passed_ms = 0; passed_ms < ms; passed_ms += 10_000) {
      this.#chunk_ms = this.#now_ms + 10_000;
      await this.pass(10_000);
    }
  }

  /** Commits and responds to `times` more requests. */
  respond(times: number): void {
    for (; times > 0; times--) {
      const { committed } = this.#one.state.learner;
      this.#one.log('x', committed + 1);
      this.#one.step({ type: 'app-response', entry: committed, value: 'x' });
    }
  }

  #dispatch(event: Event): void {
    const one = this.#one.step(event);
    if (one.of('finished').length > 0) this.#runner.poll();
    const [proposed] = one.sent(MessageType.AcceptRequest);
    if (proposed === undefined) return;
    const { entry: at, round, request, value } = proposed;
    one.message(1, accepted(at, round, { ...request, value }));
  }

  /** Delivers the peers' standby reports. Resolves to the active version afterwards. */
  async receiveReports(
    ...others: readonly (Partial<StandbyReport> | undefined)[]
  ): Promise<string | undefined> {
    const report = { state: entry(0), agreed: entry(0), is_alike: true, loads: true, is_fresh: false };
    const all = [undefined, ...others].map((standby, i): Voter => {
      const version = standby === undefined ? 'old' : 'new';
      const standby_report = standby && { ...report, ...standby };
      return {
        ...{ index: agent(i), is_here: true, is_ineligible: false, version, standby: standby_report },
        ...{ is_stopping: false, is_informed: false, is_eligible: false, files: 'checked' },
        ...{ saved: entry(0), close: undefined, has_process: true },
      };
    });
    this.#voters = all;
    this.#runner.poll();
    await new Promise((resolve) => setImmediate(resolve));
    return this.#one.state.learner.active_version?.version;
  }
}

/** Returns the active version after one peer has loaded the final snapshot, and after both have. */
async function takeOver(): Promise<(string | undefined)[]> {
  const harness = new Harness();
  expect(await harness.receiveReports(undefined, undefined)).to.equal('old');
  expect(
    await harness.receiveReports({}, {}),
    'no standby has loaded a snapshot of the old version',
  ).to.equal('old');
  const loaded = { state: entry(2), agreed: entry(2) };
  expect(await harness.receiveReports(loaded, loaded), 'no process has been prestarted').to.equal('old');
  expect(await harness.receiveReports({ is_fresh: true }, { is_fresh: true })).to.equal('old');
  return [
    await harness.receiveReports(loaded, { is_fresh: true }),
    await harness.receiveReports(loaded, loaded),
  ];
}

const FRESH = { is_fresh: true };

function loadedAt(at: number): Partial<StandbyReport> {
  return { state: entry(at), agreed: entry(at) };
}

/** A leader that has just begun a trial, whose snapshot is that of entry 2. */
async function inTrial(save?: Harness['save']): Promise<Harness> {
  const harness = new Harness();
  if (save !== undefined) harness.save = save;
  await harness.receiveReports(undefined, undefined);
  await harness.receiveReports({}, {});
  return harness;
}

describe('a cutover of a large state', () => {
  it('continues its trial while it sends the snapshot, and fails a minute after the last chunk', async () => {
    const harness = await inTrial();
    await harness.sendFor(600_000);
    await harness.pass(59_000);
    expect(harness.failure).to.equal(undefined);
    await harness.pass(1_000);
    expect(harness.failure).to.equal('too few members loaded the snapshot in time');
  });

  it('reports a failure if the snapshot is fetched without end', async () => {
    const harness = await inTrial();
    await harness.sendFor(1_920_000);
    expect(harness.failure).to.equal('too few members loaded the snapshot in time');
  });

  it('gives the members the whole limit after a slow save', async () => {
    let finish = (): void => undefined;
    const harness = await inTrial((at) => new Promise((resolve) => (finish = () => resolve(at))));
    await harness.pass(300_000);
    finish();
    await harness.pass(0);
    await harness.pass(59_000);
    expect([harness.failure, harness.answers_from]).to.deep.equal([undefined, [undefined]]);
  });

  it('resumes a failed trial without another save, and allows the pause for all of its time', async () => {
    const harness = await inTrial();
    await harness.pass(60_000);
    harness.respond(1);
    await harness.pass(6_000);
    await harness.pass(40_000);
    await harness.receiveReports(loadedAt(2), loadedAt(2));
    expect(harness.answers_from, 'the saves').to.have.lengthOf(1);
    await harness.receiveReports(FRESH, FRESH);
    await harness.pass(199_000);
    expect(harness.takesRequests).to.equal(false);
    expect(await harness.receiveReports(loadedAt(3), loadedAt(3))).to.equal('new');
  });

  it('does not pause again until the members have loaded the final snapshot of a failed attempt', async () => {
    const harness = await inTrial();
    await harness.receiveReports(loadedAt(2), loadedAt(2));
    harness.respond(1);
    await harness.receiveReports(FRESH, FRESH);
    await harness.pass(3_000);
    await harness.receiveReports(loadedAt(2), loadedAt(2));
    await harness.pass(6_000);
    await harness.receiveReports(FRESH, FRESH);
    expect([harness.takesRequests, harness.answers_from]).to.deep.equal([true, [undefined, 2]]);
    await harness.receiveReports(loadedAt(3), loadedAt(3));
    await harness.receiveReports(FRESH, FRESH);
    expect(harness.answers_from, 'the next final snapshot has all responses').to.deep.equal([
      undefined,
      2,
      undefined,
    ]);
    await harness.pass(5_999);
    expect(harness.takesRequests, 'the pause may last twice as long').to.equal(false);
    await harness.pass(1);
    expect(harness.takesRequests).to.equal(true);
  });

  it('saves again if the resumed trial fails too', async () => {
    const harness = await inTrial();
    for (const ms of [60_000, 6_000, 120_000]) await harness.pass(ms);
    expect(harness.answers_from).to.have.lengthOf(1);
    await harness.pass(12_000);
    expect(harness.answers_from).to.have.lengthOf(2);
  });
});

describe('the cutover to another version', () => {
  it('gives the trial twice as long after each failure, so that a large state is eventually loaded', () => {
    const app = { version: 'old', ability: 'can-save' };
    const view = { now_ms: 0, voters: [], active: { version: 'old' }, app } as unknown as View;
    const limits_s = [0, 1, 2, 20].map((count) => {
      const failure = count === 0 ? undefined : { version: 'new', reason: '', count };
      const { phase } = beginCutover({ ...INITIAL_STATE, failure }, view, 'new', 1).state;
      return phase.purpose === 'cutover' ? phase.attempt.until_ms / 1000 : undefined;
    });
    expect(limits_s).to.deep.equal([60, 120, 240, 1920]);
  });

  it('does not begin at a standby until its leadership transfer has ended', () => {
    const standby = { state: entry(1), agreed: entry(1), is_alike: true, loads: true, is_fresh: false };
    const view = {
      ...{ now_ms: 0, self: 0, committed: 1, voters: [{ index: 0, standby }] },
      ...{ active: { version: 'old' }, app: { version: 'new', may_activate: true } },
    } as unknown as View;
    const phases = [true, false].map(
      (is_transferring) =>
        beginCutover(INITIAL_STATE, { ...view, is_transferring }, 'new', 1).state.phase.name,
    );
    expect(phases).to.deep.equal(['serving', 'distributing']);
  });

  it("completes when a majority has loaded the old version's final snapshot", async () => {
    expect(await takeOver()).to.deep.equal(['old', 'new']);
  });

  it('does not pause requests if the old version cannot save, until the standbys match from entry 0', async () => {
    const harness = new Harness();
    harness.saves = false;
    await harness.receiveReports(undefined, undefined);
    const later = { state: entry(1), agreed: entry(1) };
    await harness.receiveReports(later, later);
    expect(harness.takesRequests).to.equal(true);
    await harness.receiveReports({}, {});
    expect(harness.takesRequests, 'both standbys match from entry 0').to.equal(false);
  });

  it('pauses requests only after the standbys have loaded a first snapshot with most responses', async () => {
    const harness = new Harness();
    await harness.receiveReports(undefined, undefined);
    await harness.receiveReports({}, {});
    expect([harness.answers_from, harness.takesRequests]).to.deep.equal([[undefined], true]);
    const loaded = { state: entry(2), agreed: entry(2) };
    await harness.receiveReports(loaded, {});
    expect(harness.takesRequests, 'only one standby has loaded the snapshot').to.equal(true);
    await harness.receiveReports(loaded, loaded);
    harness.respond(1);
    await harness.receiveReports({ is_fresh: true }, { is_fresh: true });
    expect([harness.answers_from, harness.takesRequests]).to.deep.equal([[undefined, 2], false]);
  });

  it('extends the pause by the time that the standbys needed to load the first snapshot', async () => {
    const harness = new Harness();
    await harness.receiveReports(undefined, undefined);
    await harness.receiveReports({}, {});
    await harness.pass(20_000);
    expect(harness.takesRequests, 'the standbys are loading the first snapshot').to.equal(true);
    const loaded = { state: entry(2), agreed: entry(2) };
    await harness.receiveReports(loaded, loaded);
    await harness.receiveReports({ is_fresh: true }, { is_fresh: true });
    expect(harness.takesRequests).to.equal(false);
    await harness.pass(30_000);
    expect(harness.takesRequests).to.equal(false);
    expect(await harness.receiveReports(loaded, loaded)).to.equal('new');
  });

  it('resumes requests if the old version never completes its save', async () => {
    const harness = new Harness();
    const loaded = { state: entry(2), agreed: entry(2) };
    await harness.receiveReports(undefined, undefined);
    await harness.receiveReports({}, {});
    await harness.receiveReports(loaded, loaded);
    harness.save = () => new Promise(() => undefined);
    await harness.receiveReports({ is_fresh: true }, { is_fresh: true });
    expect(harness.takesRequests).to.equal(false);
    await harness.pass(3_000);
    expect(harness.takesRequests).to.equal(true);
  });

  it('reports a failed attempt for as long as a majority runs that version', async () => {
    const harness = new Harness();
    await harness.receiveReports(undefined, undefined);
    harness.save = () => Promise.reject(new Error('not JSON'));
    await harness.receiveReports({}, {});
    await harness.receiveReports({}, {});
    expect(harness.failure).to.equal('the active version cannot save a snapshot: not JSON');
    await harness.receiveReports({}, undefined);
    expect(harness.failure).to.equal(undefined);
  });

  itWithMutants('detects the mutant that completes when only one member has the snapshot', async () => {
    expect(await withMutantAsync('state_on_one_disk', takeOver)).to.deep.equal(['new', 'new']);
  });

  it('activates no version while the local program may have modified itself', async () => {
    const harness = new Harness();
    harness.is_confirmed = false;
    expect(await harness.receiveReports(undefined, undefined)).to.equal(undefined);
    harness.is_confirmed = true;
    expect(await harness.receiveReports(undefined, undefined)).to.equal('old');
  });
});

await loadMutantTests(import.meta.url);
