import { expect } from 'chai';
import { entry } from '../../../src/core/types/ids.js';
import type { AgentIndex } from '../../../src/core/types/ids.js';
import { UnansweredIndex } from '../../../src/server/upgrade/unanswered-index.js';
import { Standby } from '../../../src/server/app/divergence/standby.js';
import { Versions } from '../../../src/server/upgrade/versions.js';
import { NOTHING_REPORTED, type PeerState } from '../../../src/server/members/peer-state.js';
import { digestOf } from '../../../src/server/app/divergence/digests.js';
import { OneAgent } from '../../support/one-agent.js';

/** A leader that came back with `new`, as all others did; clients were answered by `old`. */
class Harness {
  now_ms = 0;
  readonly told = new Map<number, number>();
  readonly log: string[] = [];
  readonly away = new Set<number>();
  /** Members that haven't said yet which version they run. */
  readonly unsaid = new Set<number>();
  readonly versions: Versions;
  readonly #poll: () => void;

  constructor() {
    const one = new OneAgent(0, 3, { has_app: true, app_follows: true });
    one.step({ type: 'app-version', version: 'old' }).lead();
    const { state } = one;
    state.learner.deciding = { version: 'old', at: entry(0) };
    one.step({ type: 'app-version', version: 'new' });
    const standby = new Standby({ get: (at) => this.told.get(at) ?? 0 });
    standby.begin(entry(0), true);
    standby.take(entry(0), 'mine');
    let poll = (): void => undefined;
    this.versions = new Versions({
      state,
      application: {
        ...{ version: 'new', is_version_sure: true, waits: true, can_save: false, standby, is_fresh: false },
        ...{ summary: { state: 'none' }, lacks_state: false },
        refresh: () => undefined,
        reload: () => undefined,
      },
      snapshots: {
        ...{ kept: [], newest: entry(0), state_bytes: 0 },
        copy: () => Promise.resolve(),
        saveNow: () => Promise.resolve(entry(0)),
      },
      peers: {
        peerState: (peer) => this.#peerState(peer),
        greetAll: () => undefined,
        whyNotAll: () => undefined,
      },
      handover: { is_under_way: false, give: () => undefined },
      unanswered_index: new UnansweredIndex(state, undefined),
      explain: () => Promise.resolve({}),
      driver: { dispatch: (event) => one.step(event) },
      drawHex: () => '00',
      after: (_ms, run) => {
        poll = run;
        return () => undefined;
      },
      now_ms: () => this.now_ms,
      log: (_level, _code, text) => this.log.push(text),
    });
    this.versions.start();
    this.#poll = () => poll();
  }

  #peerState(peer: AgentIndex): PeerState {
    const is_present = !this.away.has(peer);
    const version = this.unsaid.has(peer) ? undefined : 'new';
    return { ...NOTHING_REPORTED, refusal: undefined, is_present, heard_ms_ago: 0, version };
  }

  /** What is in the way after so long. */
  after(ms: number): string | undefined {
    this.#poll();
    this.now_ms += ms;
    this.#poll();
    return this.versions.obstacle;
  }
}

describe('server, why no version answers', () => {
  const TAKES_OVER = 'version new of the application is replacing old';

  it('has nobody give answers up while members may still say what clients were told', () => {
    const harness = new Harness();
    expect(harness.versions.obstacle).to.equal(TAKES_OVER);
    expect(harness.after(9_000)).to.equal(TAKES_OVER);
    expect(harness.log).to.eql([]);
    expect(harness.after(1_000)).to.match(
      /no reachable member knows .* entry 0\. Start one member with the old program, or type: paxosd rewrite 0$/,
    );
    expect(harness.log).to.have.length(1);
    harness.told.set(0, digestOf('mine'));
    expect(harness.after(0), 'a member has said it').to.equal(TAKES_OVER);
  });

  it('takes nobody for one with another version who has yet to say his own', () => {
    const harness = new Harness();
    harness.unsaid.add(2);
    expect(harness.after(9_000)).to.equal(TAKES_OVER);
    expect(harness.after(1_000)).to.match(/members 1, 2 and 3 run different versions/);
  });

  it('says it soon where all are here, and the answer is another one for certain', () => {
    const harness = new Harness();
    harness.told.set(0, digestOf('another'));
    expect(harness.after(900)).to.equal(TAKES_OVER);
    expect(harness.after(100)).to.match(/diverges at entry 0\. .*, or type: paxosd rewrite 0$/);
    harness.away.add(2);
    expect(harness.after(9_000), 'it may have the old program').to.equal(TAKES_OVER);
    expect(harness.after(1_000)).to.match(
      /Start member 3 again, or one member with the old program \(as a last resort: paxosd rewrite 0\)$/,
    );
  });
});
