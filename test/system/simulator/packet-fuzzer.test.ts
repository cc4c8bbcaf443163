import { expect } from 'chai';
import type { Effect } from '../../../src/core/types/effect.js';
import { agentIndex, entry, position, round } from '../../../src/core/types/ids.js';
import { MessageType } from '../../../src/core/types/message.js';
import { generatePlan } from './generate-plan.js';
import { checkFuzzedPackets, type FuzzedPackets, type Outcome } from './checkers/fuzzed-packets.js';
import { simulate } from './simulation.js';

const KINDS = [
  'answered: claim of a round promised to another',
  'answered: message below the promise',
  'ignored: Accepted for no term',
  'ignored: Accepted otherwise',
  "ignored: Heartbeat at another's round",
  'ignored: Heartbeat for another leader',
  'ignored: Nack for another round',
  'ignored: Nack without a promise',
  'ignored: Promise for another round',
  'ignored: absurd round',
  'refused: a message for streams',
  'refused: from an unknown sender',
  'refused: garbage',
  'refused: naming another sender',
  'safe: Heartbeat of a non-leader',
  'safe: Prepare without a campaign',
  'safe: entry far beyond the window',
  'safe: flood of Nacks',
];

function packets(outcome: Outcome): FuzzedPackets {
  return { kind: 'a test', outcome, source: { address: '10.0.0.1', port: '7000' }, datagrams: [] };
}

function persists(verdict: 'used' | 'committed' | 'promised'): Effect {
  const at = position(1);
  if (verdict === 'committed') {
    return { type: 'persist', position: at, record: { verdict, committed: entry(1) } };
  }
  const owner = agentIndex(0);
  return { type: 'persist', position: at, record: { verdict, round: round(1), owner, entry: entry(0) } };
}

function sends(type: MessageType): Effect {
  const request = { id: 0, no: 0, noset: false };
  const message = {
    type,
    request,
    entry: 0,
    round: 0,
    roundvalue: { round: -1, value: '', request },
    promised: 0,
  };
  return { type: 'send', to: agentIndex(0), message, after: position(0), alone: false } as unknown as Effect;
}

describe('fuzzed datagrams (test/system/faults/README.md, invariant 11)', function () {
  this.timeout(60_000);

  it('of every kind leave a simulated cluster safe and live', async () => {
    const seen = new Set<string>();
    for (let seed = 1; seed <= 10; seed++) {
      const plan = {
        ...generatePlan(seed, 8_000),
        nodes: 3,
        prehistory: 0,
        strange_lists: {},
        hostile_ms: 25,
      };
      const { failure, counters } = await simulate(plan);
      expect(failure?.message, `seed ${seed}`).to.equal(undefined);
      for (const name of counters.counts.keys()) {
        if (name.startsWith('hostile, ')) seen.add(name.slice('hostile, '.length));
      }
    }
    expect([...seen].sort()).to.deep.equal([...KINDS].sort());
  });

  it('fail the check if they change the state, unless their outcome is "safe"', () => {
    expect(() => checkFuzzedPackets(packets('ignored'), 'a', 'b', [])).to.throw('11 bad input');
    expect(() => checkFuzzedPackets(packets('answered'), 'a', 'b', [])).to.throw('11 bad input');
    expect(() => checkFuzzedPackets(packets('safe'), 'a', 'b', [])).not.to.throw();
  });

  it('fail the check if they cause effects that their outcome does not allow', () => {
    const nack = sends(MessageType.Nack);
    expect(() => checkFuzzedPackets(packets('ignored'), '', '', [nack])).to.throw('11 bad input');
    expect(() =>
      checkFuzzedPackets(packets('answered'), '', '', [persists('committed'), nack]),
    ).not.to.throw();
    expect(() => checkFuzzedPackets(packets('answered'), '', '', [nack, nack])).to.throw('11 bad input');
    expect(() => checkFuzzedPackets(packets('answered'), '', '', [sends(MessageType.Heartbeat)])).to.throw(
      '11 bad input',
    );
    expect(() => checkFuzzedPackets(packets('answered'), '', '', [persists('promised'), nack])).to.throw(
      '11 bad input',
    );
    expect(() => checkFuzzedPackets(packets('safe'), '', '', [persists('promised')])).not.to.throw();
  });
});
