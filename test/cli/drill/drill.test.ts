import { expect } from 'chai';
import { CommandProbe } from '../../../src/cli/drill/command-probe.js';
import { Drill, type Cluster, type CrashResponse, type Probe } from '../../../src/cli/drill/drill.js';
import { ManualProbe } from '../../../src/cli/drill/manual-probe.js';
import { resultText, type DrillResult } from '../../../src/cli/drill/result.js';
import { proxyOf, type MemberReport, type Survey } from '../../../src/cli/drill/survey.js';
import type { MemberList, MemberStatus } from '../../../src/cluster/members/member-list.js';

/** A cluster of three machines and its program, in virtual time. `log` records every action that has an effect. */
class Deployment implements Cluster, Probe {
  readonly is_manual = false;
  readonly log: string[] = [];
  readonly interruption = new AbortController();
  primary: number | undefined = 2;
  now_ms = 0;
  place: 'replicated' | 'memory' | 'machine' = 'replicated';
  /** The member that has each write, or 0 for all. */
  readonly data = new Map<string, number>();
  list: Partial<MemberList> = {};
  members: Record<number, Partial<MemberStatus>> = {};
  reports: Record<number, Partial<MemberReport>> = {};
  refusal: string | undefined;
  is_confirmed = true;
  /** Runs after the program was killed. */
  onCrash: () => void = () => undefined;
  response: CrashResponse | undefined;
  finds = (id: string): boolean => [0, this.primary].includes(this.data.get(id) ?? -1);
  writeFailure = (): string | undefined => undefined;

  get state(): Survey {
    const ids = [1, 2, 3];
    const members = ids.map((id) => ({
      ...{ id, address: `10.0.0.${id}:7001`, role: 'voter', presence: 'here', state: 'follows' },
      ...{ release: '0.8.0', runs_program: id === this.primary || undefined, ...this.members[id] },
    }));
    const report = { ready: true, kept: { file: '/data' }, proxy_address: '0.0.0.0:8090' };
    return {
      node: { address: '10.0.0.1', port: '7001' },
      is_local: false,
      list: { self: 1, members, may_fail: 1, change: null, has_program: true, ...this.list } as MemberList,
      reports: new Map(ids.map((id) => [id, { ...report, ...this.reports[id] } as MemberReport])),
    };
  }

  survey(): Promise<Survey> {
    return Promise.resolve(this.state);
  }

  crash(member: number): Promise<CrashResponse> {
    this.log.push(`crash ${member}`);
    if (this.place === 'memory') this.data.clear();
    this.primary = member;
    this.onCrash();
    return Promise.resolve(this.response ?? { type: 'serving', outage_ms: 100 * member });
  }

  move(member: number): Promise<string | undefined> {
    if (this.refusal === undefined && member !== this.primary) {
      this.log.push(`move ${member}`);
      this.primary = member;
    }
    return Promise.resolve(this.refusal);
  }

  write(id: string): Promise<string | undefined> {
    this.log.push(`write ${id}`);
    this.data.set(id, this.place === 'machine' ? this.primary! : 0);
    return Promise.resolve(this.writeFailure());
  }

  check(ids: readonly string[]): ReturnType<Probe['check']> {
    this.log.push(`check ${ids.join('')}`);
    return Promise.resolve({ missing: ids.filter((id) => !this.finds(id)), detail: '--check exited with 1' });
  }

  get changes(): string[] {
    return this.log.filter((line) => /^(crash|move)/.test(line));
  }

  drill(probe: Probe = this): Promise<DrillResult> {
    const ids = ['a', 'b', 'c', 'd'];
    return new Drill({
      cluster: this,
      probe,
      confirm: () => Promise.resolve(this.is_confirmed),
      onProgress: () => undefined,
      newId: () => ids.shift()!,
      timeout_ms: 60_000,
      interruption: this.interruption.signal,
      now_ms: () => this.now_ms,
      pause: (ms) => Promise.resolve(void (this.now_ms += ms)),
    }).run();
  }
}

function deployment(changes: Partial<Deployment> = {}): Deployment {
  return Object.assign(new Deployment(), changes);
}

function resultsOf({ rounds }: DrillResult): string[] {
  return rounds.map(({ member, result }) => `${member} ${result}`);
}

describe('a drill', () => {
  it('verifies the check, crashes directly after each write, and ends on the original primary', async () => {
    const site = deployment();
    const result = await site.drill();
    expect(site.log.join(', ')).to.equal(
      'check a, write a, check a, ' +
        'check b, write b, crash 1, check ab, ' +
        'check c, write c, crash 3, check abc, ' +
        'check d, write d, crash 2, check abcd',
    );
    expect(result).to.deep.include({
      result: 'passed',
      primary: 2,
      limits: ['other-data', 'direct-clients', 'machine-failure', 'command-delay'],
    });
    expect(resultText(result)).to.match(/^3 +10\.0\.0\.3:7001 +0\.3 s +passed: 3 of 3 writes found$/m);
  });

  it('skips witnesses and learners, and says what one machine cannot show', async () => {
    const site = deployment({ members: { 1: { role: 'learner' }, 3: { witness: true } } });
    expect((await site.drill()).limits).to.include('shared-machine');
    expect(site.changes).to.eql(['crash 2']);
  });

  it('waits for a program that responds late, and for the former primary before the next crash', async () => {
    const site = deployment();
    const { finds } = site;
    let crashed_ms = -Infinity;
    site.onCrash = () => {
      expect(site.now_ms - crashed_ms).to.be.at.least(20_000);
      crashed_ms = site.now_ms;
    };
    site.finds = (id) => site.now_ms > crashed_ms + 3_000 && finds(id);
    Object.defineProperty(site, 'list', {
      get: () => ({ may_fail: Number(site.now_ms > crashed_ms + 20_000) }),
    });
    expect(await site.drill()).to.include({ result: 'passed' });
  });

  const OBSTACLES: readonly (readonly [Partial<Deployment>, RegExp])[] = [
    [{ members: { 3: { presence: 'silent', state: 'silent' } } }, /member 3 is unavailable/],
    [{ members: { 3: { role: 'joining' } } }, /member 3 is not a voter yet/],
    [{ reports: { 3: { ready: false, reason: 'its disk is full' } } }, /member 3 is not ready: its disk/],
    [{ reports: { 3: { kept: null } } }, /member 3 does not replicate/],
    [{ reports: { 1: { proxy_address: '127.0.0.1:8090' } } }, /run the drill on that machine/],
    [{ reports: { 1: { proxy_address: undefined } } }, /has no proxy/],
    [{ list: { may_fail: 0 } }, /tolerates no failure/],
    [{ list: { slow_members: [1] } }, /slow disk/],
    [{ list: { change: 'adding member 4' } }, /membership change/],
    [{ list: { broken_links: [{ member: 1, peer: 3 } as never] } }, /link between members 1 and 3/],
    [{ list: { pair: { state: 'unprotected', text: 'The bucket fails.' } } }, /The bucket fails/],
    [{ list: { has_program: undefined } }, /no managed program/],
    [{ primary: undefined }, /program is not running/],
    [{ refusal: 'not-allowed' }, /not-allowed/],
    [{ is_confirmed: false }, /not confirmed/],
  ];
  for (const [changes, reason] of OBSTACLES) {
    it(`writes and crashes nothing in the case of ${reason}`, async () => {
      const site = deployment(changes);
      const result = await site.drill();
      expect([result.result, site.log]).to.eql(['untested', []]);
      expect(result.reason).to.match(reason);
    });
  }

  it('crashes nothing unless the commands work', async () => {
    const cases: readonly (readonly [Partial<Deployment>, RegExp])[] = [
      [{ finds: () => true }, /passes for a before that is written/],
      [{ finds: () => false }, /does not find a after its write/],
      [{ writeFailure: () => '--write exited with 7' }, /before any crash: --write exited with 7/],
    ];
    for (const [changes, reason] of cases) {
      const site = deployment(changes);
      const result = await site.drill();
      expect([result.result, site.changes]).to.eql(['untested', []]);
      expect(result.reason).to.match(reason);
    }
  });

  it('rejects a check that ignores the ID, and so passes after any write', async () => {
    const site = deployment();
    site.finds = () => site.data.size > 0;
    expect([(await site.drill()).result, site.changes]).to.eql(['untested', []]);
  });

  for (const [place, likely_cause] of [
    ['memory', 'late-saving'],
    ['machine', 'outside-directory'],
  ] as const) {
    it(`stops at the first loss, returns, and recognizes ${likely_cause}`, async () => {
      const site = deployment({ place });
      const result = await site.drill();
      expect(result).to.include({ result: 'failed', likely_cause, primary: 2 });
      expect(resultsOf(result)).to.eql(['1 data-missing', '3 not-tested', '2 not-tested']);
      expect(site.changes).to.eql(['crash 1', 'move 2']);
    });
  }

  it('suspects the member if only its program misses the data', async () => {
    const site = deployment();
    site.finds = (id) => site.primary !== 3 && site.data.has(id);
    const result = await site.drill();
    expect(result).to.include({ result: 'failed', likely_cause: 'member-differs' });
    expect(resultText(result)).to.include('the program on member 3 reads another path');
  });

  it('names no cause if it cannot return to the original primary', async () => {
    const site = deployment({ place: 'machine' });
    site.onCrash = () => (site.refusal = 'member 2 is unreachable');
    const result = await site.drill();
    expect(result).to.include({ result: 'failed', likely_cause: null, primary: 1 });
    expect(site.now_ms, 'it must not wait until a failed member can be tried again').to.be.below(60_000);
    expect(resultText(result)).to.include('"paxosd move-program 2"');
  });

  it('fails a member on which the program does not start, leaves again, or rejects writes', async () => {
    const faults: readonly Partial<Deployment>[] = [
      { primary: 3, response: { type: 'failed', text: 'it exits' } },
      { primary: 3 },
      { writeFailure: () => 'read-only' },
    ];
    for (const fault of faults) {
      const site = deployment();
      site.onCrash = () => Object.assign(site, fault);
      const result = await site.drill();
      expect([result.result, resultsOf(result)[0]]).to.eql(['failed', '1 service-failed']);
      expect(site.changes).to.eql(['crash 1', 'move 2']);
    }
  });

  it('reports an unknown outcome as a failure only if the service stays down', async () => {
    for (const [primary, result] of [
      [1, 'untested'],
      [undefined, 'failed'],
    ] as const) {
      const site = deployment({ response: { type: 'error', text: 'no response' } });
      site.onCrash = () => Object.assign(site, { primary });
      expect(await site.drill()).to.include({ result, reason: 'no response' });
    }
  });

  it('does not crash after an interruption, and undoes an earlier failover', async () => {
    const early = deployment();
    early.writeFailure = () => {
      if (early.data.size === 2) early.interruption.abort();
      return undefined;
    };
    expect([(await early.drill()).reason, early.changes]).to.eql(['the drill was interrupted', []]);
    const late = deployment();
    late.onCrash = () => late.interruption.abort();
    expect(await late.drill()).to.include({ result: 'untested', reason: 'the drill was interrupted' });
    expect(late.changes).to.eql(['crash 1', 'move 2']);
  });

  it('asks a person for each write only after a loss', async () => {
    const answers = ['y', 'yes', 'y', '', 'n', 'y', 'n', 'n'];
    const result = await deployment().drill(new ManualProbe(() => Promise.resolve(answers.shift()!)));
    expect(answers).to.eql([]);
    expect(result.rounds[1]).to.deep.include({ result: 'data-missing', missing: ['b'] });
    expect(result).to.include({ likely_cause: 'late-saving' });
  });

  it("reaches a wildcard proxy at the node's address, and any other at its own", () => {
    expect(proxyOf(deployment().state)).to.equal('10.0.0.1:8090');
    expect(proxyOf(deployment({ reports: { 1: { proxy_address: '[::1]:80' } } }).state)).to.equal('[::1]:80');
  });
});

describe('the commands of a drill', () => {
  function write(command: string, timeout_ms = 60_000): Promise<string | undefined> {
    const interruption = new AbortController().signal;
    return new CommandProbe({ write: command, check: '', timeout_ms, interruption }).write('word', 'host:1');
  }

  it('get the ID and the address, and are quoted if they fail', async () => {
    expect(await write('test "$PAXOSD_DRILL_ID $PAXOSD_DRILL_ADDRESS" = "word host:1"')).to.equal(undefined);
    expect(await write('echo refused >&2; exit 7')).to.equal(
      '--write exited with 7 after the output "refused"',
    );
  });

  it('are killed at the time limit', async () => {
    expect(await write('sleep 600 | cat', 50)).to.equal('--write did not finish within 50 ms');
  });
});
