import { expect } from 'chai';
import { dependentStates, runningDependents } from '../../../../src/cli/setup/remote/dependents.js';
import {
  describeOutcome,
  type Fingerprint,
  type MachineOutcome,
  type MachineState,
} from '../../../../src/cli/setup/remote/outcome.js';
import { splitWords } from '../../../../src/process/shell-words.js';

/** test/system/package/workstation.test.ts interrupts the real commands at each step, and follows their advice. */

const BEFORE: Fingerprint = { files: new Map([['/etc/a.yaml', '1']]), release: '1.0.0', invocation: 'a' };

type Member = MachineState['members'][number];

function member(host: string, fields: Partial<Member> = {}): Member {
  return { address: `${host}:7001`, role: 'voter', presence: 'here', ...fields };
}

const READY: MachineState = {
  fingerprint: BEFORE,
  node: 'ready',
  is_enabled: true,
  is_serving: true,
  members: [member('a')],
  original: undefined,
  stopped_dependents: [],
};

function machine(now: Partial<MachineState> | undefined, was_changed = false): MachineOutcome {
  return { host: 'a', was_changed, before: BEFORE, now: now && { ...READY, ...now } };
}

function report(...outcomes: MachineOutcome[]): string {
  const ways_out = { finish: 'Repeat it.', back: 'Revert it.' };
  return describeOutcome('shop', 'it failed', outcomes, ways_out).replaceAll(/\s+/g, ' ');
}

describe('the report of a command that ends early', () => {
  it('has the cause, the service, each machine and both ways out', () => {
    const fingerprint = { files: new Map([['/etc/a.yaml', '2']]), release: '1.1.0', invocation: 'b' };
    expect(report(machine({ fingerprint }, true), machine({}))).to.equal(
      'it failed The service is up. - a: Changed: /etc/a.yaml. It has paxosd 1.1.0. Restarted. Its node is ready. ' +
        '- a: Unchanged. Its node is ready. To finish: Repeat it. To go back: Revert it.',
    );
  });

  it('leads with an outage, but claims none that it has not observed', () => {
    const down = machine({ node: 'unready', is_serving: false });
    expect(report(down, down)).to.match(/^THE SERVICE IS DOWN/);
    expect(report(down, machine(undefined)))
      .to.include('is unknown')
      .and.not.include('DOWN');
  });

  describe('with a node that has not yet detected that other voters have stopped', () => {
    const stopped = (host: string): MachineOutcome => ({
      ...machine({ node: 'stopped', is_serving: false, members: [] }, true),
      host,
    });
    const listing = (...others: Member[]): MachineOutcome => machine({ members: [member('a'), ...others] });

    it('reports an outage if no quorum remains', () => {
      const lost = member('c', { presence: 'silent' });
      const learner = member('c', { role: 'learner' });
      for (const outcomes of [
        [listing(member('b'), member('c')), stopped('b'), stopped('c')],
        [listing(member('b'), lost), stopped('b')],
        [listing(member('b'), learner), stopped('b')],
      ]) {
        expect(report(...outcomes)).to.match(/^THE SERVICE IS DOWN/);
      }
    });

    it('reports that the service is up if a quorum remains', () => {
      const demoted = member('b', { role: 'joining' });
      for (const node of [listing(member('b'), member('c')), listing(demoted)]) {
        expect(report(node, stopped('b'))).to.include('The service is up.');
      }
    });
  });

  it('reports that the service is up if the original one runs', () => {
    const original = machine({ node: 'absent', is_serving: false, members: [], original: 'shop.service' });
    expect(report(original)).to.include('The service is up.');
  });

  it('says whether a machine that it cannot observe may have changed', () => {
    expect(report(machine(undefined, true))).to.include('has sent it changes');
    expect(report(machine(undefined))).to.include('has not changed it');
  });

  it('names a disabled node and the units that have stopped with it', () => {
    expect(report(machine({ is_enabled: false, stopped_dependents: ['web.service'] }, true)))
      .to.include('paxosd@shop is disabled')
      .and.include('"systemctl start web.service"')
      .and.not.include('Unchanged');
  });
});

describe('the units that depend on a node', () => {
  const ESCAPED = String.raw`worker@mail\x2dout.service`;
  const UNITS: Readonly<Record<string, string>> = {
    'paxosd@shop.service': `ActiveState=active\nRequiredBy=idle.service ${JSON.stringify(ESCAPED)} job.service`,
    'idle.service': 'ActiveState=inactive\nPropagatesStopTo=edge.service',
    'edge.service': 'ActiveState=activating\nBoundBy=idle.service paxosd@shop.service',
    'job.service': 'ActiveState=activating\nType=oneshot',
    [ESCAPED]: 'ActiveState=active',
  };
  const shell = { run: (script: string) => Promise.resolve(UNITS[splitWords(script).at(-1)!]!) };

  it('include indirect ones, and those with escaped names', async () => {
    expect(await runningDependents('shop', shell)).to.eql([ESCAPED, 'edge.service']);
  });

  it('are told apart by whether they will start by themselves', async () => {
    expect(await dependentStates(shell, ['idle.service', 'edge.service', ESCAPED])).to.eql({
      starting: ['edge.service'],
      stopped: ['idle.service'],
    });
  });
});
