import { expect } from 'chai';
import type { AgentState } from '../../../src/core/state/state.js';
import { entry } from '../../../src/core/types/ids.js';
import type { AppStatus } from '../../../src/app/runtime/runner/app-process.js';
import { NOTHING_REPORTED } from '../../../src/cluster/members/peer-state.js';
import type { KeptStatus } from '../../../src/cluster/program/program-status.js';
import type { ConditionInputs } from '../../../src/server/monitoring/conditions.js';
import { OneAgent } from '../../support/one-agent.js';
import { importReworded } from '../../support/reworded.js';
import * as original from './decisions.js';
import { heartbeat } from '../../support/make.js';
import { APPLICATION, REPLICA, type Consumer } from '../../../src/options/consumer.js';
import { NO_APPLICATION } from '../../support/no-application.js';

type Release = typeof original;

/** The circumstances of a node. */
interface Case {
  readonly role?: 'leader' | 'follower' | 'alone';
  readonly change?: (state: AgentState) => void;
  readonly app?: Partial<AppStatus>;
  readonly differs_at?: number;
  readonly consumer?: Consumer;
  readonly is_stopping?: boolean;
  readonly inputs?: Partial<ConditionInputs>;
  readonly kept?: Partial<KeptStatus>;
}

const CRASHING = { state: 'failing', failing_entry: entry(7), last_end: 'exited with code 1' } as const;
const MISSING = { code: 'app-missing', text: 'no application' } as const;

const CASES = {
  healthy: {},
  stopping: { is_stopping: true },
  'without a leader': { role: 'alone' },
  'without a quorum': { role: 'alone', inputs: { peers: { code: 'no-quorum', text: 'only 1 of 3' } } },
  'without the application': { inputs: { peers: MISSING, missing_app: MISSING } },
  'with a leader that is not ready': { inputs: { leader_reason: 'busy' } },
  'at the connection limit': { inputs: { is_at_connection_limit: true } },
  'with a full disk': { inputs: { is_disk_full: true } },
  'leading with a full disk': { role: 'leader', inputs: { is_disk_full: true } },
  'before the comparison': { inputs: { is_compared: false } },
  'saving a snapshot': { app: { busy: 'saving' } },
  'leading while saving a snapshot': { role: 'leader', app: { busy: 'saving' } },
  'leading with a hanging application': { role: 'leader', app: { hanging_entry: entry(7) } },
  'with a lagging application': { inputs: { is_app_lagging: true } },
  crashing: { app: CRASHING },
  diverged: { differs_at: 7 },
  'with an adopted state': { change: (state) => void (state.clients.answers.is_doubted = true) },
  'with a crashing replica': { app: CRASHING, consumer: REPLICA },
  'without a primary': { kept: { runs_on: null, problem: null } },
  'with a failed program': { kept: { runs_on: null, problem: 'port 8000 is taken' } },
  'with a broken volume': { app: CRASHING, kept: { volume_problem: 'read-only' } },
} satisfies Record<string, Case>;

function stateOf({ role = 'follower', change }: Case): AgentState {
  const agent = new OneAgent(0, 3);
  if (role === 'leader') agent.lead();
  if (role === 'follower') agent.message(1, heartbeat(1, 0));
  change?.(agent.state);
  return agent.state;
}

function appOf(release: Release, { app, differs_at, consumer = APPLICATION }: Case): ConditionInputs['app'] {
  const status = { state: 'connected', done: entry(0), saves: true, ...app } as AppStatus;
  const about = { version: undefined, standby: undefined, replay_to: entry(0), state_bytes: 0 };
  const condition = release.progressCondition({ ...status, ...about, consumer, skippable: 'an alarm' });
  const differs = differs_at === undefined ? undefined : entry(differs_at);
  const summary = release.summaryOfProcess(status, { ...about, condition, differs_at: differs });
  return { summary, condition, consumer, is_everywhere: true };
}

/** The decisions of a node that runs `release`, and the fields that it sends to its peers. */
function decideLocally(release: Release, given: Case) {
  const state = stateOf(given);
  const inputs = { app: appOf(release, given), is_compared: true, ...given.inputs };
  const conditions = release.conditionsOf(state, inputs);
  const handover = new release.Handover({
    ...NO_APPLICATION,
    state,
    conditions: () => conditions,
    peers: { peerState: () => ({ ...PRESENT, is_present: false }), greetAll: () => undefined },
    driver: { dispatch: () => undefined },
    after: () => () => undefined,
    now_ms: () => 0,
  });
  if (given.is_stopping === true) handover.announceStop();
  const reason = release.whyNotReady(conditions, given.kept as KeptStatus | undefined);
  return {
    reason,
    greeting: release.ineligibleFields(handover.ineligible),
    decisions: {
      serve: reason?.code,
      lead: handover.ineligible?.code,
      stay_leader: release.blocking(conditions, 'stay-leader')?.code,
      promote: release.blocking(conditions, 'promote')?.code,
      is_public: reason && release.publicText(reason) === reason.text,
    },
  };
}

const PRESENT = { ...NOTHING_REPORTED, refusal: undefined, is_present: true, idle_ms: 0, behind: 0 };

/** The decisions of member 2, which runs `sender`, and those of its leader, which runs `receiver`. */
function decide(sender: Release, receiver: Release, given: Case) {
  const { reason, greeting, decisions } = decideLocally(sender, given);
  const peer = { ...PRESENT, ineligible: receiver.readCondition(greeting.unfit, greeting.unfit_code) };
  const { state } = new OneAgent(0, 3).lead();
  const list = receiver.memberList(state, (index) => (index === 1 ? peer : PRESENT), undefined);
  const pair = receiver.memberList(new OneAgent(0, 2).state, () => peer, undefined, {
    pair: { state: 'protected', text: '' },
  });
  const readmission = new receiver.ReadmissionDelay(1);
  readmission.onClaim();
  readmission.onDemotedTick(peer);
  const sent = { member: 2, reason: reason?.text, reason_code: reason?.code, suggestion: reason?.suggestion };
  const problems = receiver.problemsOf({
    list,
    reports: new Map([[2, receiver.readReport(JSON.stringify(sent))!]]),
    refusalOf: () => undefined,
    leader_timeout_ms: 400,
    has_key: false,
  });
  return {
    ...decisions,
    may_fail: list.may_fail,
    pair: pair.pair?.state,
    is_readmitting: readmission.remaining < 1,
    commands: problems.map(({ command }) => command?.split(' --ask')[0]),
  };
}

describe('the conditions of a node', () => {
  const decided = (name: keyof typeof CASES) => decide(original, original, CASES[name]);

  it('block nothing on a healthy follower', () => {
    expect(decided('healthy')).to.include({ serve: undefined, lead: undefined, promote: undefined });
    expect(decided('healthy')).to.deep.include({ may_fail: 1, pair: 'protected', commands: [] });
  });

  it('block different activities on a leader and on a follower', () => {
    expect(decided('with a full disk')).to.include({ serve: 'disk-full', lead: 'disk-full', may_fail: 0 });
    expect(decided('leading with a full disk')).to.include({ serve: undefined, lead: 'disk-full' });
    expect(decided('saving a snapshot')).to.include({ serve: undefined, lead: undefined });
    expect(decided('leading while saving a snapshot')).to.include({ serve: 'app-saving', lead: undefined });
    const hanging = { serve: 'app-hanging', lead: undefined, stay_leader: 'app-hanging' };
    expect(decided('leading with a hanging application')).to.include(hanging);
  });

  it('make a node with a lagging application ineligible, but not unready', () => {
    const lagging = { serve: undefined, lead: 'catching-up', stay_leader: 'catching-up' };
    expect(decided('with a lagging application')).to.include(lagging);
  });

  it('name the doubt of a node that has adopted a state, and keep it ready', () => {
    expect(decided('with an adopted state')).to.include({ serve: undefined, lead: 'app-diverged' });
  });

  it('reveal the full disk of a witness, and of a node that receives a snapshot', () => {
    const changes: NonNullable<Case['change']>[] = [
      (state) => void Object.assign(state.config, { is_witness: true }),
      (state) => void Object.assign(state.catchup, { installs: true }),
    ];
    for (const change of changes) {
      expect(decide(original, original, { change, inputs: { is_disk_full: true } })).to.include({
        may_fail: 0,
        lead: 'disk-full',
      });
    }
  });

  it('make a leader without an application unready once the log has an active version', () => {
    const change = (state: AgentState): void => {
      state.learner.active_version = { version: 'v1', at: entry(0) };
    };
    expect(decideLocally(original, { role: 'leader' }).reason).to.equal(undefined);
    expect(decideLocally(original, { role: 'leader', change }).reason?.text).to.include(
      'start it with --app',
    );
  });

  it('suggest skipping an entry for an application, but not for the replica process', () => {
    expect(decided('crashing').commands).to.deep.equal(['paxosd skip 7']);
    expect(decideLocally(original, CASES['with a crashing replica']).reason).to.deep.include({
      text: 'the replica process crashes repeatedly at entry 7: it exited with code 1. Check the free space in the data directory',
    });
    expect(decided('with a crashing replica').commands).to.deep.equal([undefined]);
  });

  it('are shown without a token only if the text has no details', () => {
    const names = Object.keys(CASES) as (keyof typeof CASES)[];
    expect(names.filter((name) => decided(name).is_public)).to.deep.equal([
      'without a leader',
      'at the connection limit',
      'without a primary',
    ]);
  });

  it('lead to the same decisions if sender and receiver each replace every message text', async () => {
    const file = 'test/server/monitoring/decisions.ts';
    const sender = (await importReworded(file, 'sender')) as Release;
    const receiver = (await importReworded(file, 'receiver')) as Release;
    const texts = [original, sender, receiver].map((one) => decideLocally(one, CASES.crashing).reason?.text);
    expect(new Set(texts).size, 'the texts differ').to.equal(3);
    for (const [name, given] of Object.entries<Case>(CASES)) {
      expect(decide(sender, receiver, given), name).to.deep.equal(decide(original, original, given));
    }
  });
});

describe('a condition that a peer reports', () => {
  const { readCondition } = original;

  it('is recognized only by its code', () => {
    expect(readCondition('it is stopping', 'witness')?.code).to.equal('witness');
    expect(readCondition('it is stopping', 'added-in-a-later-release')?.code).to.equal('unknown');
  });
});
