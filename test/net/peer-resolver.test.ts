import { expect } from 'chai';
import { formatAddress, readAddress } from '../../src/core/types/address.js';
import { agentIndex } from '../../src/core/types/ids.js';
import type { Route } from '../../src/net/agents/peer-table.js';
import { PeerResolver } from '../../src/net/agents/peer-resolver.js';

/** A node, with a clock and a name server that are set by hand. */
class Setting {
  now_ms = 0;
  moves = 0;
  looked: string[] = [];
  readonly notes: string[] = [];
  readonly names = new Map<string, readonly string[]>();
  readonly places: PeerResolver;

  constructor(here = '10.0.0.9:1') {
    this.places = new PeerResolver({
      here: readAddress(here)!,
      onMoved: () => this.moves++,
      lookup: (name) => {
        this.looked.push(name);
        const found = this.names.get(name);
        const error = Object.assign(new Error('no such name'), { code: 'ENOTFOUND' });
        return found === undefined ? Promise.reject(error) : Promise.resolve(found);
      },
      now_ms: () => this.now_ms,
      log: (_level, code) => this.notes.push(code),
    });
  }

  /** The members from the second on, as the log names them. */
  async follow(...members: readonly string[]): Promise<void> {
    this.places.follow(
      members.map((text, i): Route => ({ index: agentIndex(i + 1), address: readAddress(text)! })),
    );
    await settled();
  }

  /** Nothing is heard of the second member for a while, or of these. */
  async miss(ms: number, silent: readonly number[] = [1]): Promise<void> {
    this.now_ms += ms;
    this.places.seek(silent.map(agentIndex));
    await settled();
  }

  get found(): string[] {
    return this.places.found.map(({ index, address }) => `${index} ${formatAddress(address)}`);
  }
}

const settled = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

describe('places of members', () => {
  it('are never addresses that count on one network only, which some systems answer first', async () => {
    const setting = new Setting('[::]:1');
    setting.names.set('db-2', ['fe80::1', '10.0.0.2']);
    await setting.follow('db-2:7');
    expect(setting.found).to.deep.equal(['1 10.0.0.2:7']);
    await setting.miss(60_000);
    expect(setting.found).to.deep.equal(['1 10.0.0.2:7']);
  });

  it('are known at once by number, and by name when it was looked up', async () => {
    const setting = new Setting();
    setting.names.set('db-2', ['10.0.0.2']);
    await setting.follow('db-2:7', '10.0.0.3:7', 'db-4:7');
    expect(setting.found).to.deep.equal(['1 10.0.0.2:7', '2 10.0.0.3:7']);
    expect(setting.notes).to.deep.equal(['member-found', 'member-unknown']);
    // The same members again: nothing is forgotten, nor looked up.
    setting.looked = [];
    await setting.follow('db-2:7', '10.0.0.3:7');
    expect(setting.found).to.deep.equal(['1 10.0.0.2:7', '2 10.0.0.3:7']);
    expect(setting.looked).to.deep.equal([]);
  });

  it('change when nothing is heard from there and the name leads elsewhere', async () => {
    const setting = new Setting();
    setting.names.set('db-2', ['10.0.0.2']);
    await setting.follow('db-2:7');
    setting.names.set('db-2', ['10.0.0.12']);
    expect(setting.moves).to.equal(1);
    await setting.miss(1_000);
    expect(setting.found).to.deep.equal(['1 10.0.0.12:7']);
    expect(setting.moves).to.equal(2);
  });

  it('stay what they were while the name server is gone, which is asked less and less often', async () => {
    const setting = new Setting();
    setting.names.set('db-2', ['10.0.0.2']);
    await setting.follow('db-2:7');
    setting.names.clear();
    setting.looked = [];
    for (let seconds = 0; seconds < 120; seconds++) await setting.miss(1_000);
    expect(setting.looked).to.have.length(7);
    expect(setting.found).to.deep.equal(['1 10.0.0.2:7']);
    expect(setting.notes).to.deep.equal(['member-found', 'member-unknown']);
  });

  it('are tried one after the other if a name has several', async () => {
    const setting = new Setting();
    setting.names.set('db-2', ['10.0.0.2', '10.0.0.3', 'fd00::2']);
    await setting.follow('db-2:7');
    const tried = [setting.found];
    for (const ms of [1_000, 2_000]) {
      await setting.miss(ms);
      tried.push(setting.found);
    }
    expect(tried.flat()).to.deep.equal(['1 10.0.0.2:7', '1 10.0.0.3:7', '1 10.0.0.2:7']);
  });

  it('belong to whoever was found there last, as addresses are given to others', async () => {
    const setting = new Setting();
    setting.names.set('db-2', ['10.0.0.2']).set('db-3', ['10.0.0.3']);
    await setting.follow('db-2:7', 'db-3:7');
    setting.names.clear();
    setting.names.set('db-2', ['10.0.0.3']);
    await setting.miss(1_000, [1, 2]);
    expect(setting.found).to.deep.equal(['1 10.0.0.3:7']);
  });

  it('are not taken from who is heard there by an old entry of a name server', async () => {
    const setting = new Setting();
    setting.names.set('db-2', ['10.0.0.2']).set('db-3', ['10.0.0.3']);
    await setting.follow('db-2:7', 'db-3:7');
    setting.names.set('db-2', ['10.0.0.3']).delete('db-3');
    await setting.miss(1_000, [1, 2]);
    // The second member is back, and the third one is not.
    setting.names.set('db-3', ['10.0.0.3']);
    await setting.miss(10_000, [2]);
    expect(setting.found).to.deep.equal(['1 10.0.0.3:7']);
  });

  it('are looked up once a second if somebody claims to be there, however long nothing was heard', async () => {
    const setting = new Setting();
    setting.names.set('db-2', ['10.0.0.2']);
    await setting.follow('db-2:7');
    for (let seconds = 0; seconds < 60; seconds++) await setting.miss(1_000);
    setting.names.set('db-2', ['10.0.0.12']);
    setting.now_ms += 1_000;
    setting.places.claim(agentIndex(1), readAddress('10.0.0.12:7')!);
    await settled();
    expect(setting.found).to.deep.equal(['1 10.0.0.12:7']);
  });

  it('are where somebody says so only if the name leads there', async () => {
    const setting = new Setting('[::]:1');
    setting.names.set('db-2', ['fd00::2', '10.0.0.2', 'fd00::3']);
    await setting.follow('db-2:7');
    setting.now_ms = 1_000;
    setting.places.claim(agentIndex(1), readAddress('[fd00::3]:7')!);
    await settled();
    expect(setting.found).to.deep.equal(['1 [fd00::3]:7']);
    setting.now_ms = 5_000;
    setting.names.set('db-2', ['fd00::3']);
    setting.places.claim(agentIndex(1), readAddress('[fd00::66]:7')!);
    await settled();
    expect(setting.found).to.deep.equal(['1 [fd00::3]:7']);
  });
});
