import { expect } from 'chai';
import { suggesting } from '../../../../src/cluster/conditions/condition.js';
import { withoutQuotedValues } from '../../../../src/common/quoted-values.js';
import { causesAmong } from '../../../../src/pages/live/verdict.js';
import type { SetAside, StateDoubt } from '../../../../src/server/monitoring/audit/read-status.js';
import type { Problem } from '../../../../src/server/monitoring/problem.js';
import { problemsOf } from '../../../../src/server/monitoring/problems.js';
import type { SelfReport } from '../../../../src/server/monitoring/self-report.js';
import { audited, listOf, reportsOf } from './members.js';

function problemsIn(...reports: Partial<SelfReport>[]): Problem[] {
  const inputs = { list: listOf(), reports: reportsOf(...reports), leader_timeout_ms: 500, has_key: false };
  return problemsOf({ ...inputs, refusalOf: () => undefined });
}

function inDoubt(
  stage: StateDoubt['stage'],
  detail = 'table rows',
  set_aside: SetAside[] = [],
): Partial<SelfReport> {
  const differs_at = stage === 'adopted' ? null : 7;
  return { differs_at, ...audited({ doubt: { stage, entry: 7, is_response: false, detail }, set_aside }) };
}

const file = (kind: SetAside['kind']): SetAside => ({ kind, from: 3, to: 7, path: `/data/${kind}` });

describe('monitoring: the problems of audits', () => {
  it('names the node, the entry and the table, with the advice for each stage', () => {
    const advice = {
      rebuilding: 'itself',
      reproduced: '--app-version',
      unexplained: 'conform',
      adopted: 'conform',
    };
    for (const [stage, word] of Object.entries(advice)) {
      const problems = problemsIn(audited(), inDoubt(stage as StateDoubt['stage']));
      expect(
        problems.map(({ code }) => code),
        stage,
      ).to.eql(['app-diverged']);
      expect(problems[0]?.text).to.match(/node 2 .* entry 7.*table rows/);
      expect(problems[0]?.advice).to.include(word);
    }
  });

  it('names the causes of an unexplained difference that a deterministic application can have', () => {
    const [problem] = problemsIn(audited(), inDoubt('unexplained', ''));
    expect(problem?.advice).to.match(/digest.*token.*load.*--value/);
  });

  it('does not rule out a failover to a follower that is not in doubt', () => {
    const [problem] = problemsIn(audited(), inDoubt('unexplained'), audited());
    expect(problem?.advice).to.include('another follower').and.not.include('no automatic failover');
  });

  it('shows one problem for nodes that differ alike, and for their files', () => {
    const set_aside = [file('unexplained')];
    const problems = problemsIn({}, inDoubt('adopted', '', set_aside), inDoubt('unexplained', '', set_aside));
    expect(problems).to.have.length(4);
    expect(causesAmong(problems)).to.have.length(1);
    expect(causesAmong(problems)[0]?.text).to.include('nodes 2 and 3');
  });

  it('shows only the remedies of a leader that is in doubt, with the command and its warning', () => {
    const { text: reason, suggestion } = suggesting('Start the node that led last', 'rewrite 7');
    const leader = { ...inDoubt('reproduced'), ready: false, reason, reason_code: 'app-diverged' as const };
    const [problem, ...others] = causesAmong(problemsIn({ ...leader, suggestion }, inDoubt('reproduced')));
    expect(others).to.eql([]);
    expect(problem?.command).to.equal('paxosd rewrite 7 --ask 10.0.0.1:7001');
    expect(problem?.advice).to.include(suggestion.text).and.include('can change results');
  });

  it('reports the set-aside states of leaders and the unexplained ones, but not those of followers', () => {
    const problems = problemsIn(
      audited({ set_aside: [file('leader'), file('follower'), file('unexplained')] }),
    );
    expect(problems.map(({ code }) => code)).to.eql(['state-set-aside', 'state-set-aside']);
    expect(problems[0]?.text).to.include('3 and 7');
    expect(problems[0]?.advice).to.include('/data/leader').and.include('delete');
  });

  it('does not advise deleting the state that clients saw while a node is in doubt', () => {
    const problems = problemsIn(audited({ set_aside: [file('leader')] }), inDoubt('rebuilding'));
    expect(problems.find(({ code }) => code === 'state-set-aside')?.advice).to.not.include('delete');
  });

  it('blames nodes that have reproduced their state only if two others are equal', () => {
    const [disputed] = problemsIn(audited(), inDoubt('reproduced'), inDoubt('reproduced'));
    expect(disputed?.text).to.include('nodes 2 and 3').and.include('not yet decided which is wrong');
    const equal = audited({ equal: { entry: 7, age_ms: 0 } });
    const [outvoted] = problemsIn(equal, equal, inDoubt('reproduced'));
    expect(outvoted?.text).to.include('node 3 diverged');
  });

  it('does not show that a node has served a wrong state before its repair has ended', () => {
    const causesAt = (stage: StateDoubt['stage'], to: number): unknown[] => {
      const problems = problemsIn(audited(), inDoubt(stage, '', [{ ...file('leader'), to }]));
      return causesAmong(problems).map(({ code }) => code);
    };
    expect(causesAt('rebuilding', 7)).to.eql(['app-diverged']);
    expect(causesAt('reproduced', 7)).to.eql(['app-diverged']);
    expect(causesAt('adopted', 7)).to.include('state-set-aside');
    expect(causesAt('rebuilding', 6)).to.include('state-set-aside');
  });

  it('hides the key of a damaged row from a client that may not read the log', () => {
    for (const detail of ['Tree 2 page 9 cell 0: Rowid 4711 out of order', 'row 4711 missing from index i']) {
      const json = JSON.stringify([inDoubt('rebuilding', detail), problemsIn(inDoubt('rebuilding', detail))]);
      expect(json).to.include('4711');
      expect(withoutQuotedValues(json)).to.not.include('4711');
    }
  });
});
