import { expect } from 'chai';
import { newAgent, recover } from '../../src/core/agent.js';
import { NO_OP, NO_REQUEST } from '../../src/core/types/decree.js';
import { agentIndex, entry, round, memberId } from '../../src/core/types/ids.js';
import { FIRST_CHECK_ENTRY } from '../../src/core/types/limits.js';
import { MessageType, type Message } from '../../src/core/types/message.js';
import type { KeptStatus } from '../../src/cluster/program/program-status.js';
import {
  isMembersRequest,
  MemberRequests,
  type MemberRequestsOptions,
} from '../../src/cluster/member-requests.js';
import type { SwitchoverOutcome } from '../../src/cluster/program/node/switchover.js';
import { textOf } from '../../src/core/types/value.js';
import { config, promise } from '../support/make.js';
import { OneAgent } from '../support/one-agent.js';
import { commandTimeout, type CommandTimeout } from '../../src/cluster/members/command-timeout.js';

const SELF = 1;

interface Setup {
  /** The member that is the primary. */
  readonly primary?: number;
  readonly status?: Partial<KeptStatus>;
  readonly outcome?: SwitchoverOutcome;
  readonly is_local?: boolean;
  readonly around?: Partial<MemberRequestsOptions>;
}

/** Returns the response to a members command, from a node of a cluster that replicates a program. */
async function responseTo(
  { primary, status, outcome, is_local = true, around }: Setup,
  command: string,
): Promise<Message> {
  const location = primary && { node: primary, address: { address: `10.0.0.${primary}`, port: '7001' } };
  const replication = {
    self: SELF,
    primary: location,
    status,
    members: [],
    move: () => Promise.resolve(outcome),
  };
  const options = {
    ...{ state: newAgent(config(0)), options: {}, replication, report: () => ({}) },
    ...{
      driver: { dispatch: () => undefined },
      peers: { hosts: [] },
      members: { changes: { unknown: (name: string) => `unknown member ${name}?` } },
    },
    ...around,
  };
  const requests = new MemberRequests(options as unknown as MemberRequestsOptions);
  const message = {
    type: MessageType.ClientRequest,
    ...{ request: { ...NO_REQUEST, noset: true }, entry: entry(0), value: '', members: command },
  } as const;
  if (!isMembersRequest(message)) return expect.fail('this is about the members');
  return new Promise((resolve) => {
    const send = (reply: Message): boolean => {
      resolve(reply);
      return true;
    };
    requests.handle({ send, close: () => undefined, is_local, remote: '10.9.9.9:1' }, message);
  });
}

describe('the description of the log', () => {
  it('confirms a leader only by a check that began after the request', async () => {
    const one = new OneAgent(0, 3).lead();
    const around = { state: one.state, driver: { dispatch: one.step.bind(one) } };
    const check = async (): Promise<unknown> => {
      const { value } = (await responseTo({ around }, 'log')) as { value: string };
      return (JSON.parse(value) as { check: unknown }).check;
    };
    const confirm = (n: number): OneAgent =>
      one.message(1, promise(FIRST_CHECK_ENTRY + n, one.state.proposer.term!.round));
    expect(await check()).to.eql({ requested: 1, confirmed: 0 });
    expect(await check()).to.eql({ requested: 2, confirmed: 0 });
    confirm(1);
    confirm(1);
    expect(await check(), 'after a repeated vote').to.eql({ requested: 3, confirmed: 1 });
    confirm(2);
    expect(await check()).to.eql({ requested: 4, confirmed: 2 });
  });

  it('shows that a new leader has not committed its inherited entries, which a backup must wait for', async () => {
    const describeLog = async ({ state }: OneAgent): Promise<unknown> =>
      JSON.parse(((await responseTo({ around: { state } }, 'log')) as { value: string }).value);
    expect(await describeLog(new OneAgent(0, 3).lead())).to.not.have.property('is_taking_over');
    const heir = new OneAgent(0, 3);
    const vote = { entry: entry(0), round: round(1), owner: agentIndex(1), decree: NO_OP };
    recover(heir.state, { verdict: 'accepted', ...vote });
    expect(await describeLog(heir.lead())).to.include({ committed: 0, is_taking_over: true });
  });
});

describe('a member of a rebuilt cluster', () => {
  it('sends the cluster history to new members and backups, so that calls keep their keys', async () => {
    const before = [{ cluster: 'c'.repeat(32), entry: 7 }];
    const location = { address: '127.0.0.1', port: '7009' };
    const one = new OneAgent().lead();
    const { membership } = one.state.learner;
    const added = { id: memberId(4), address: location, journal: '', role: 'joining' } as const;
    one.state.learner.membership = { ...membership, next: 5, members: [...membership.members, added] };
    const around = { before, state: one.state };
    for (const command of ['log', 'join 127.0.0.1:7009']) {
      const reply = await responseTo({ around }, command);
      if (reply.type !== MessageType.ClientResponse) return expect.fail(JSON.stringify(reply));
      expect(JSON.parse(textOf(reply.value)), command).to.deep.include({ before });
    }
  });
});

describe('an administrative command that fails', () => {
  it('is reported as definite only if its entry cannot be chosen later', async () => {
    const { state } = new OneAgent().lead();
    const errorFor = async (failure: CommandTimeout | string): Promise<unknown> => {
      const decisions = {
        skip: () => Promise.resolve(failure),
        audit: () => Promise.resolve({}),
        accept: () => 'refused',
        rewrite: () => Promise.resolve(undefined),
      };
      const response = await responseTo({ around: { state, decisions } }, 'skip 7');
      return response.type === MessageType.Error && response.error.split(':')[0];
    };
    expect(await errorFor('another entry is being skipped')).to.equal('change-refused');
    expect(await errorFor(commandTimeout('the skip', 'try again'))).to.equal('timeout');
  });
});

describe('a switchover under load', () => {
  it('waits for a primary that has briefly paused its program', async () => {
    const status = { runs_on: null, state: 'frozen' };
    const replication = { self: SELF, status, move: () => Promise.resolve({ ok: false, text: 'attempted' }) };
    const response = responseTo({ around: { replication: replication as never } }, 'move-program');
    Object.assign(replication, { primary: { node: SELF } });
    expect(await response).to.include({ error: 'change-refused: attempted' });
  });

  it('is not skipped if the pause outlasts the wait', async () => {
    const paused = { node: 2, is_present: true, health: 'paused' };
    const replication = { self: SELF, voters: 3, status: { runs_on: null }, members: [paused] };
    const members = { changes: { remove: () => Promise.resolve({ ok: true, member: 2 }) } };
    const around = { state: new OneAgent().lead().state, members, replication };
    const response = await responseTo({ around: around as never }, 'remove 2');
    expect(response).to.have.property('error').that.includes('has paused its program');
  });

  it('precedes the removal of such a primary', async () => {
    const move = () => Promise.resolve({ ok: false, text: 'attempted' });
    const replication = { self: SELF, voters: 3, status: { runs_on: null }, move };
    const members = { changes: { remove: () => Promise.resolve({ ok: true, member: SELF }) } };
    const around = { state: new OneAgent().lead().state, members, replication };
    const response = responseTo({ around: around as never }, `remove ${SELF}`);
    Object.assign(replication, { primary: { node: SELF } });
    expect(await response)
      .to.have.property('error')
      .that.includes('without a switchover: attempted');
  });
});

describe('a membership change that concerns the primary', () => {
  const COMMANDS = ['remove 2', 'move 2 127.0.0.1:7009', 'replace 2 127.0.0.1:7009'];

  /** Returns the calls that the command causes on member `self`, and the response. */
  async function run(command: string, self: number, primary: number, voters = 3, ok = true) {
    const calls: string[] = [];
    const record = (name: string, result: object) => () => Promise.resolve(calls.push(name) && result);
    const change = record('change', { ok: true, member: 2 });
    const around = {
      state: new OneAgent().lead().state,
      members: { changes: { remove: change, move: change, replace: change } },
      replication: {
        ...{ self, voters, primary: { node: primary, address: { address: '10.0.0.2', port: '7001' } } },
        move: record('switchover', { ok, member: 3, text: 'member 3 is unreachable' }),
      },
    } as unknown as MemberRequestsOptions;
    return { response: await responseTo({ around }, command), calls };
  }

  for (const command of COMMANDS) {
    it(`switches over before "${command}"`, async () => {
      const redirected = await run(command, 1, 2);
      expect(redirected.response).to.include({ leaderaddress: '10.0.0.2' });
      const switched = await run(command, 2, 2);
      expect([switched.calls, switched.response.type]).to.eql([['switchover'], MessageType.ClientRedirect]);
      const { calls, response } = await run(command, 2, 2, 3, false);
      expect([calls, 'error' in response && response.error]).to.match(
        /^switchover,change-refused.*unreachable/,
      );
      expect((await run(command, 1, 3)).calls, 'a replica').to.eql(['change']);
      expect((await run(command, 2, 2, 1)).calls, 'the only voter').to.eql(['change']);
    });
  }
});

describe('a move-program request', () => {
  it('is executed by the primary, and redirected to it by other members', async () => {
    const moved = await responseTo({ primary: SELF, outcome: { ok: true, member: 3 } }, 'move-program');
    expect(moved).to.include({ type: MessageType.ClientResponse, value: '{"member":3}' });
    expect(await responseTo({ primary: 2 }, 'move-program 3')).to.include({
      ...{ type: MessageType.ClientRedirect, leaderaddress: '10.0.0.2', leaderport: '7001' },
    });
  });

  it('is refused with the cause', async () => {
    const refusals: readonly (readonly [Setup, string, RegExp])[] = [
      [{ primary: SELF, is_local: false }, 'move-program', /^not-allowed: .*--allow-remote-members/],
      [{}, 'move-program', /has no managed program.*transfer-leader/],
      [
        { status: { runs_on: null, problem: 'no port' } },
        'move-program',
        /is not running: no port; it can be/,
      ],
      [{ primary: SELF }, 'move-program 77', /unknown member 77/],
      [
        { primary: SELF, outcome: { ok: false, text: 'it fails there' } },
        'move-program 2',
        /it fails there$/,
      ],
    ];
    for (const [around, command, text] of refusals) {
      const reply = await responseTo(around, command);
      expect(reply.type === MessageType.Error ? reply.error : reply, command).to.match(text);
    }
  });
});

describe('a crash-program request', () => {
  it('is executed by the primary, with the authority of move-program', async () => {
    const crash = (member: number) => Promise.resolve({ ok: true, answer: { member, outage_ms: 7 } });
    const around = { replication: { self: SELF, primary: { node: SELF }, crash } } as never;
    expect(await responseTo({ around }, 'crash-program 2')).to.include({
      value: '{"member":2,"outage_ms":7}',
    });
    expect(await responseTo({ primary: 2 }, 'crash-program 3')).to.include({ leaderaddress: '10.0.0.2' });
    expect(await responseTo({ around, is_local: false }, 'crash-program 2'))
      .to.have.property('error')
      .that.matches(/^not-allowed/);
  });
});
