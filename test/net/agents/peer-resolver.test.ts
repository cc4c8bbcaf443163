import { expect } from 'chai';
import { formatAddress, readAddress } from '../../../src/core/types/address.js';
import { agentIndex } from '../../../src/core/types/ids.js';
import type { Route } from '../../../src/net/agents/peer-table.js';
import { PeerResolver } from '../../../src/net/agents/peer-resolver.js';

/** A `PeerResolver` with a manual clock and a mock name server. */
class Fixture {
  now_ms = 0;
  moves = 0;
  lookups: string[] = [];
  readonly notes: string[] = [];
  readonly names = new Map<string, readonly string[]>();
  readonly resolver: PeerResolver;

  constructor(here = '10.0.0.9:1') {
    this.resolver = new PeerResolver({
      here: readAddress(here)!,
      onMoved: () => this.moves++,
      lookup: (name) => {
        this.lookups.push(name);
        const found = this.names.get(name);
        const error = Object.assign(new Error('no such name'), { code: 'ENOTFOUND' });
        return found === undefined ? Promise.reject(error) : Promise.resolve(found);
      },
      now_ms: () => this.now_ms,
      log: (_level, code) => this.notes.push(code),
    });
  }

  /** Sets the configured addresses of the members, starting with the second. */
  async follow(...members: readonly string[]): Promise<void> {
    this.resolver.follow(
      members.map((text, i): Route => ({ index: agentIndex(i + 1), address: readAddress(text)! })),
    );
    await settled();
  }

  /** Advances the clock and reports the given members as unreachable. */
  async miss(ms: number, unreachable: readonly number[] = [1]): Promise<void> {
    this.now_ms += ms;
    this.resolver.seek(unreachable.map(agentIndex));
    await settled();
  }

  get found(): string[] {
    return this.resolver.found.map(({ index, address }) => `${index} ${formatAddress(address)}`);
  }
}

const settled = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

describe('peer address resolution', () => {
  it('ignores link-local addresses, even if the name server returns them first', async () => {
    const fixture = new Fixture('[::]:1');
    fixture.names.set('db-2', ['fe80::1', '10.0.0.2']);
    await fixture.follow('db-2:7');
    expect(fixture.found).to.deep.equal(['1 10.0.0.2:7']);
    await fixture.miss(60_000);
    expect(fixture.found).to.deep.equal(['1 10.0.0.2:7']);
  });

  it('uses IP addresses directly and resolves each name once', async () => {
    const fixture = new Fixture();
    fixture.names.set('db-2', ['10.0.0.2']);
    await fixture.follow('db-2:7', '10.0.0.3:7', 'db-4:7');
    expect(fixture.found).to.deep.equal(['1 10.0.0.2:7', '2 10.0.0.3:7']);
    expect(fixture.notes).to.deep.equal(['member-found', 'member-unknown']);
    // Known members keep their addresses without another lookup.
    fixture.lookups = [];
    await fixture.follow('db-2:7', '10.0.0.3:7');
    expect(fixture.found).to.deep.equal(['1 10.0.0.2:7', '2 10.0.0.3:7']);
    expect(fixture.lookups).to.deep.equal([]);
  });

  it('resolves the name of an unreachable member again and uses its new address', async () => {
    const fixture = new Fixture();
    fixture.names.set('db-2', ['10.0.0.2']);
    await fixture.follow('db-2:7');
    fixture.names.set('db-2', ['10.0.0.12']);
    expect(fixture.moves).to.equal(1);
    await fixture.miss(1_000);
    expect(fixture.found).to.deep.equal(['1 10.0.0.12:7']);
    expect(fixture.moves).to.equal(2);
  });

  it('keeps the last address and backs off while lookups fail', async () => {
    const fixture = new Fixture();
    fixture.names.set('db-2', ['10.0.0.2']);
    await fixture.follow('db-2:7');
    fixture.names.clear();
    fixture.lookups = [];
    for (let seconds = 0; seconds < 120; seconds++) await fixture.miss(1_000);
    expect(fixture.lookups).to.have.length(7);
    expect(fixture.found).to.deep.equal(['1 10.0.0.2:7']);
    expect(fixture.notes).to.deep.equal(['member-found', 'member-unknown']);
  });

  it('tries each address of a name in turn', async () => {
    const fixture = new Fixture();
    fixture.names.set('db-2', ['10.0.0.2', '10.0.0.3', 'fd00::2']);
    await fixture.follow('db-2:7');
    const tried = [fixture.found];
    for (const ms of [1_000, 2_000]) {
      await fixture.miss(ms);
      tried.push(fixture.found);
    }
    expect(tried.flat()).to.deep.equal(['1 10.0.0.2:7', '1 10.0.0.3:7', '1 10.0.0.2:7']);
  });

  it('assigns a reused address to the member that resolved to it last', async () => {
    const fixture = new Fixture();
    fixture.names.set('db-2', ['10.0.0.2']).set('db-3', ['10.0.0.3']);
    await fixture.follow('db-2:7', 'db-3:7');
    fixture.names.clear();
    fixture.names.set('db-2', ['10.0.0.3']);
    await fixture.miss(1_000, [1, 2]);
    expect(fixture.found).to.deep.equal(['1 10.0.0.3:7']);
  });

  it('does not take an address from a reachable member because of a stale DNS record', async () => {
    const fixture = new Fixture();
    fixture.names.set('db-2', ['10.0.0.2']).set('db-3', ['10.0.0.3']);
    await fixture.follow('db-2:7', 'db-3:7');
    fixture.names.set('db-2', ['10.0.0.3']).delete('db-3');
    await fixture.miss(1_000, [1, 2]);
    // The second member is reachable again, and the third is not.
    fixture.names.set('db-3', ['10.0.0.3']);
    await fixture.miss(10_000, [2]);
    expect(fixture.found).to.deep.equal(['1 10.0.0.3:7']);
  });

  it("bypasses the back-off when a member's message comes from a new address", async () => {
    const fixture = new Fixture();
    fixture.names.set('db-2', ['10.0.0.2']);
    await fixture.follow('db-2:7');
    for (let seconds = 0; seconds < 60; seconds++) await fixture.miss(1_000);
    fixture.names.set('db-2', ['10.0.0.12']);
    fixture.now_ms += 1_000;
    fixture.resolver.claim(agentIndex(1), readAddress('10.0.0.12:7')!);
    await settled();
    expect(fixture.found).to.deep.equal(['1 10.0.0.12:7']);
  });

  it("uses the source address of a message only if the member's name resolves to it", async () => {
    const fixture = new Fixture('[::]:1');
    fixture.names.set('db-2', ['fd00::2', '10.0.0.2', 'fd00::3']);
    await fixture.follow('db-2:7');
    fixture.now_ms = 1_000;
    fixture.resolver.claim(agentIndex(1), readAddress('[fd00::3]:7')!);
    await settled();
    expect(fixture.found).to.deep.equal(['1 [fd00::3]:7']);
    fixture.now_ms = 5_000;
    fixture.names.set('db-2', ['fd00::3']);
    fixture.resolver.claim(agentIndex(1), readAddress('[fd00::66]:7')!);
    await settled();
    expect(fixture.found).to.deep.equal(['1 [fd00::3]:7']);
  });
});
