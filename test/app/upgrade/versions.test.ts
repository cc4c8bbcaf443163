import { expect } from 'chai';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { AgentState } from '../../../src/core/state/state.js';
import { entry, memberId } from '../../../src/core/types/ids.js';
import type { AgentIndex, Entry } from '../../../src/core/types/ids.js';
import { UnansweredIndex } from '../../../src/app/upgrade/unanswered-index.js';
import { Standby, type Divergence } from '../../../src/app/runtime/divergence/standby.js';
import { Differences } from '../../../src/app/upgrade/differences.js';
import { Versions } from '../../../src/app/upgrade/versions.js';
import { NOTHING_REPORTED, type PeerState } from '../../../src/cluster/members/peer-state.js';
import { digestOf } from '../../../src/app/runtime/divergence/digests.js';
import { OneAgent } from '../../support/one-agent.js';
import { conditionsOf, whyNotReady } from '../../../src/server/monitoring/conditions.js';
import { APPLICATION } from '../../../src/options/consumer.js';
import { VirtualTicks } from '../../support/virtual-ticks.js';

const CONNECTED = { state: 'connected', next: 1, done: 1, unanswered: 0, hanging_entry: null } as const;

/** A leader that, like all members, restarted with version `new` while `old` is active. */
class Harness {
  now_ms = 0;
  greeting_count = 0;
  readonly sent_digests = new Map<number, number>();
  readonly log: string[] = [];
  readonly unreachable = new Set<number>();
  /** The members that have not yet reported their version. */
  readonly unreported = new Set<number>();
  /** Further fields of the members' reports. */
  readonly reports = new Map<number, Partial<PeerState>>();
  readonly features: { serves_reads?: boolean } = {};
  is_unguarded = false;
  /** The entries of the local snapshots. */
  readonly kept: Entry[] = [];
  readonly standby = new Standby({ get: (at) => this.sent_digests.get(at) ?? 0 });
  reloads = 0;
  explain = (): Promise<Pick<Divergence, 'asked' | 'told'>> => Promise.resolve({});
  readonly state: AgentState;
  readonly versions: Versions;
  readonly #poll: () => void;

  constructor(unanswered_from?: Entry) {
    const one = new OneAgent(0, 3, { has_app: true, app_follows: true });
    one.step({ type: 'app-version', version: 'old' }).lead();
    const state = (this.state = one.state);
    state.learner.active_version = { version: 'old', at: entry(0) };
    one.step({ type: 'app-version', version: 'new' });
    const { standby } = this;
    standby.begin(entry(0), true);
    standby.take(entry(0), 'mine');
    const greetingCount = (): number => this.greeting_count;
    let poll = (): void => undefined;
    this.versions = new Versions({
      beforeBorrowing: () => Promise.resolve(),
      state,
      application: {
        ...{
          version: 'new',
          is_version_confirmed: true,
          wants_time: false,
          is_standby: true,
          standby,
          is_fresh: false,
        },
        ...{
          summary: { ...CONNECTED, obstacle: null },
          consumer: APPLICATION,
          lacks_state: false,
          unsaved_obstacle: undefined,
          is_replaced: false,
          start_condition: undefined,
          has_unchecked_files: false,
          poll: () => undefined,
          features: this.features,
          replay_to: entry(1),
        },
        ...{ replaced_version: undefined, unsaved_crash: undefined, is_stopped: false },
        ...{
          is_child: true,
          has_process: true,
          is_everywhere: true,
          applied: entry(1),
          latest_file: undefined,
        },
        stopBefore: () => undefined,
        retain: () => undefined,
        beforeFinalSnapshot: () => undefined,
        scanFiles: () => Promise.resolve(false),
        refresh: () => undefined,
        reload: () => this.reloads++,
      },
      snapshots: {
        ...{ kept: this.kept, newest: entry(0), state_bytes: 0, can_save: false, transferred_ms: -Infinity },
        copy: () => Promise.resolve(),
        saveNow: () => Promise.resolve(entry(0)),
        saveBefore: () => Promise.resolve(),
      },
      peers: {
        peerState: (peer) => this.#peerState(peer),
        isConnected: (peer) => !this.unreachable.has(peer),
        greetAll: () => undefined,
        whyNotAll: () => undefined,
        get greeting_count() {
          return greetingCount();
        },
        command: (words) => `paxosd ${words} --ask here`,
      },
      handover: {
        is_in_progress: false,
        forceTransfer: () => undefined,
        isEligible: () => true,
        announceStop: () => undefined,
        drainCalls: () => () => undefined,
      },
      fetchDigests: () => Promise.resolve(),
      unanswered_index: new UnansweredIndex(state, unanswered_from),
      differences: new Differences(
        state.learner,
        { blocked: undefined, keep: async () => {} },
        () => undefined,
      ),
      read_guard: { onReport: () => this.is_unguarded, poll: () => undefined },
      explain: () => this.explain(),
      pollTime: () => undefined,
      driver: { dispatch: (event) => one.step(event) },
      randomHex: () => '00',
      hasTiebreaker: () => false,
      watchProgress: () => () => false,
      after: new VirtualTicks().after,
      atNextTick: (_ms, run) => {
        poll = run;
        return () => undefined;
      },
      now_ms: () => this.now_ms,
      log: (level, code) => this.log.push(`${level} ${code}`),
    });
    this.versions.start();
    this.#poll = () => poll();
  }

  #peerState(peer: AgentIndex): PeerState {
    const is_present = !this.unreachable.has(peer);
    const version = this.unreported.has(peer) ? undefined : 'new';
    return {
      ...NOTHING_REPORTED,
      refusal: undefined,
      is_present,
      idle_ms: 0,
      version,
      ...this.reports.get(peer),
    };
  }

  addLearner(): void {
    const { learner } = this.state;
    const { members } = learner.membership;
    const added = { ...members[0]!, id: memberId(4), role: 'learner' } as const;
    learner.membership = { ...learner.membership, members: [...members, added] };
  }

  /** Advances the clock, and returns the reason that the node cannot serve. */
  after(ms: number): string | undefined {
    this.#poll();
    this.now_ms += ms;
    this.#poll();
    return this.versions.condition?.text;
  }
}

describe('a leader whose version is not active', () => {
  const COMPARING =
    'version new of the application is being compared: waiting for reports from the other members';

  it('does not suggest a rewrite while members may still report the missing digests', () => {
    const harness = new Harness();
    expect(harness.versions.condition?.text).to.equal(COMPARING);
    expect(harness.after(9_000)).to.equal(COMPARING);
    expect(harness.log).to.eql(['info rollout']);
    expect(harness.after(1_000)).to.match(
      /is blocked: .*no reachable member knows .* entry 0\. .*\(1\) Start one member with version old, unless it crashed at entry 0; \(2\) .* --app-version old; \(3\) .*: paxosd rewrite 0 --ask here$/,
    );
    expect(harness.log).to.eql(['info rollout', 'warn obstacle']);
    harness.sent_digests.set(0, digestOf('mine'));
    expect(harness.after(0), 'a member has reported it').to.equal(COMPARING);
  });

  it('waits for reports again when a learner returns', () => {
    const harness = new Harness();
    harness.addLearner();
    harness.features.serves_reads = true;
    harness.unreachable.add(3);
    harness.after(0);
    expect(harness.after(10_000)).to.include('(1) Start member 4 again');
    harness.unreachable.clear();
    expect(harness.after(0)).to.equal(COMPARING);
  });

  it('advises the name of the active version only once all members have the last skip', () => {
    const harness = new Harness();
    harness.state.learner.skips = [{ entry: entry(7), at: entry(8) }];
    expect(harness.after(10_000)).to.include(
      'wait until every member has received entry 8, which records the last skip, and then restart all members with --app-version old',
    );
  });

  it('waits for a member that has yet to report its version', () => {
    const harness = new Harness();
    harness.sent_digests.set(0, digestOf('mine'));
    harness.unreported.add(2);
    expect(harness.after(9_000)).to.equal(COMPARING);
    expect(harness.after(1_000)).to.match(/no majority runs this version/);
  });

  it('survives a failure to read the request of a divergence, and tries again', async () => {
    const harness = new Harness();
    harness.sent_digests.set(0, digestOf('another'));
    harness.explain = () => Promise.reject(new Error('the entry is compacted'));
    // A node exits at an unhandled rejection, but Mocha ignores it.
    const unhandled: unknown[] = [];
    const record = (error: unknown): number => unhandled.push(error);
    process.on('unhandledRejection', record);
    harness.after(0);
    await nextTurn();
    process.off('unhandledRejection', record);
    expect(unhandled).to.eql([]);
    expect(harness.standby.seen.first).to.include({ entry: 0 }).and.not.have.property('asked');
    harness.explain = () => Promise.resolve({ asked: 'request', told: 'another' });
    harness.after(1_000);
    await nextTurn();
    expect(harness.standby.seen.first).to.include({ asked: 'request', told: 'another' });
  });

  it('reports a divergence immediately if all members are reachable', () => {
    const harness = new Harness();
    harness.sent_digests.set(0, digestOf('another'));
    expect(harness.after(0)).to.match(
      /diverges at entry 0\. .*\(1\) Start one member with version old; \(2\) [^;]*: paxosd rewrite 0 --ask here$/,
    );
    harness.unreachable.add(2);
    expect(harness.after(9_000), 'it may have the old program').to.equal(COMPARING);
    expect(harness.after(1_000)).to.match(
      /\(1\) Start member 3 again; \(2\) Start one member with version old; \(3\) .*: paxosd rewrite 0 --ask here$/,
    );
  });
});

describe('the frontier of a leader whose version is not active', () => {
  const REPORT = { unanswered_from: entry(0), committed: entry(1), heard: 1 };

  /** All voters have reported in this term that they have revealed nothing. */
  function reported(): Harness {
    const harness = new Harness(entry(0));
    expect(harness.versions.unanswered_from).to.equal(undefined);
    harness.greeting_count = 1;
    harness.reports.set(1, REPORT).set(2, REPORT);
    expect(harness.versions.unanswered_from).to.equal(0);
    return harness;
  }

  it('is unknown until every member has set its guard', () => {
    const harness = reported();
    harness.reports.set(2, { ...REPORT, is_unguarded: true });
    expect(harness.versions.unanswered_from).to.equal(undefined);
    harness.reports.set(2, REPORT);
    harness.is_unguarded = true;
    expect(harness.versions.unanswered_from).to.equal(undefined);
  });

  it('is unknown while a member has not applied the last activation', () => {
    const harness = reported();
    harness.reports.set(2, { ...REPORT, committed: entry(0) });
    expect(harness.versions.unanswered_from).to.equal(undefined);
  });

  it('includes the report of a learner only if the application serves reads', () => {
    const harness = reported();
    harness.addLearner();
    harness.reports.set(3, { ...REPORT, unanswered_from: entry(1) });
    expect(harness.versions.unanswered_from).to.equal(0);
    harness.features.serves_reads = true;
    expect(harness.versions.unanswered_from).to.equal(1);
    harness.unreachable.add(3);
    expect(harness.versions.unanswered_from).to.equal(undefined);
  });

  it('includes the report of a learner that no longer has an application', () => {
    const harness = reported();
    harness.addLearner();
    harness.features.serves_reads = true;
    const report = { ...REPORT, release: '1.0.0', version: undefined, unanswered_from: entry(1) };
    harness.reports.set(3, report);
    expect(harness.versions.unanswered_from).to.equal(1);
    harness.reports.set(3, { ...report, is_unguarded: true });
    expect(harness.versions.unanswered_from).to.equal(undefined);
    harness.reports.set(3, { ...report, serves_reads: true });
    expect(harness.versions.unanswered_from, 'an external application serves reads').to.equal(undefined);
  });
});

describe("a leader whose version is active, but has started from its predecessor's state", () => {
  it('is not ready until it has reloaded, and warns only if it has no snapshot to reload', () => {
    const harness = new Harness();
    const { state, standby, kept, log } = harness;
    const summary = { ...CONNECTED, obstacle: null };
    const app = { summary, condition: undefined, is_everywhere: true, consumer: APPLICATION };
    const whyUnready = (): string | undefined => {
      harness.after(0);
      const conditions = conditionsOf(state, { app, is_compared: true, version: harness.versions.condition });
      return whyNotReady(conditions, undefined)?.text;
    };
    state.learner.active_version = { version: 'new', from: entry(1), at: entry(1) };
    kept.push(entry(1));
    expect(whyUnready()).to.equal('the application has to restart from a snapshot of the active version');
    expect([harness.reloads, log]).to.eql([1, []]);
    kept.pop();
    expect(whyUnready()).to.include('needs a snapshot');
    expect(log).to.eql(['warn obstacle']);
    standby.begin(entry(1), true);
    expect(whyUnready()).to.equal(undefined);
  });
});
