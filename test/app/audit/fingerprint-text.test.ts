import { expect } from 'chai';
import {
  compare,
  differingParts,
  nameFingerprint,
  sumOfActions,
} from '../../../src/app/audit/fingerprint-text.js';

function database(hashes: Readonly<Record<string, string>>, actions_sum = 0) {
  const parts = Object.entries({ 'the schema': 's', ...hashes }).map(([name, hash]) => ({ name, hash }));
  return nameFingerprint({ kind: 'sqlite', hash: JSON.stringify(parts), parts, cpu_ms: 1 }, actions_sum);
}

describe('the exchanged form of a fingerprint', () => {
  it('names the tables that differ', () => {
    const own = database({ a: '1', b: '2', c: '3' });
    const reference = database({ a: '1', b: 'x', c: '3' }).text;
    expect(compare(own.text, reference)).to.equal('different');
    expect(differingParts(own, reference)).to.deep.equal(['b']);
  });

  it('names only the schema if the tables do not correspond', () => {
    expect(differingParts(database({ b: '2' }), database({ a: '1', b: '2' }).text)).to.deep.equal([
      'the schema',
    ]);
  });

  it('stays short with many tables, of which it names a few', () => {
    const tables = Object.fromEntries(Array.from({ length: 40 }, (_, i) => [`t${i}`, '1']));
    const own = database({ ...tables, t20: '2' });
    expect(own.text).to.have.length.below(100);
    expect(differingParts(own, database(tables).text)).to.deep.equal(['t4', 't20', 't36']);
  });

  it('covers the pending actions, but neither their order nor whether a call has begun', async () => {
    const call = { key: '1.a', value: '', name: 'pay' };
    const alarm = { key: '2.b', value: '', at_ms: 5 };
    const { text } = database({}, await sumOfActions([call, alarm]));
    expect(compare(text, database({}, await sumOfActions([alarm, { ...call, begun: 0 }])).text)).to.equal(
      'equal',
    );
    expect(compare(text, database({}, await sumOfActions([alarm])).text)).to.equal('different');
  });

  it('finds no difference between kinds, in bytes, or without a fingerprint', () => {
    for (const [one, other] of [
      ['sqlite:a:', 'digest:b:'],
      ['bytes:a:', 'bytes:b:'],
      ['', ''],
      ['damaged', 'damaged'],
    ] as const) {
      expect(compare(one, other)).to.equal('incomparable');
    }
  });
});
