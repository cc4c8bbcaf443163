import { expect } from 'chai';
import { AddressWatch } from '../../../src/cluster/endpoint/address-watch.js';
import type { Address } from '../../../src/core/types/address.js';

const at = (address: string): Address => ({ address, port: '7' });
const OLD = '10.0.0.1';
const NEW = '10.0.0.9';

/** Polls twice, and returns the warnings and exits. An undefined list makes its query fail. */
async function outcome(named?: string[], local?: string[], is_isolated = true): Promise<string[]> {
  const events: string[] = [];
  const query = (hosts?: string[]): Promise<string[]> =>
    hosts ? Promise.resolve(hosts) : Promise.reject(new Error('EMFILE'));
  let now_ms = 0;
  const watch = new AddressWatch({
    configured: at('db-1'),
    bound: at(OLD),
    isIsolated: () => is_isolated,
    onMoved: () => events.push('exit'),
    lookup: () => query(named),
    hasAddress: async (host) => (await query(local)).includes(host),
    now_ms: () => now_ms,
    log: (level) => level === 'warn' && events.push(level),
  });
  await watch.poll();
  now_ms += 60_000;
  if (!events.includes('exit')) await watch.poll();
  return events;
}

describe('a node that listens on a host name', () => {
  it('exits when the name has moved to another address of its machine', async () => {
    expect(await outcome([NEW], [NEW])).to.deep.equal(['warn', 'exit']);
    expect(await outcome([NEW], [OLD, NEW])).to.deep.equal(['exit']);
  });

  it('warns once about a missing address, and waits if a restart would not help', async () => {
    for (const named of [[OLD], [NEW], ['127.0.0.2'], undefined]) {
      expect(await outcome(named, ['127.0.0.2'])).to.deep.equal(['warn']);
    }
  });

  it('continues during a partition, after a failed check, and while a peer reaches it', async () => {
    expect(await outcome([NEW, OLD], [NEW, OLD])).to.deep.equal([]);
    expect(await outcome([NEW], undefined)).to.deep.equal([]);
    expect(await outcome([NEW], [OLD, NEW], false)).to.deep.equal([]);
  });
});
