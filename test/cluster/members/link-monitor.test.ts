import { expect } from 'chai';
import {
  excludedVoters,
  parseLinkFaults,
  type LinkFault,
  type Pace,
} from '../../../src/cluster/members/isolation.js';
import { LinkMonitor } from '../../../src/cluster/members/link-monitor.js';
import type { ProgramPhase } from '../../../src/cluster/program/program-phase.js';
import type { AgentIndex } from '../../../src/core/types/ids.js';
import { SeededRandom } from '../../support/random.js';

const TICK_MS = 200;

const indices = (count: number): AgentIndex[] => Array.from({ length: count }, (_, i) => i as AgentIndex);

type Drops = (from: number, to: number, transport: 'udp' | 'tcp' | 'jumbo') => boolean;

/** Nodes that exchange greetings in virtual time. They start one after another, so their probes are not aligned. */
class Nodes {
  readonly monitors: LinkMonitor[];
  readonly paused = new Set<number>();
  readonly unable = new Set<number>();
  drops: Drops = () => false;
  paces: Pace[] = [];
  /** The other nodes have a working tunnel to a node whose program serves. */
  phases: ProgramPhase[] = [];
  commit_indexes: number[] = [];
  journal_lengths: number[] = [];
  jumbo_probes = 0;
  exclusions = 0;
  #now_ms = 0;
  readonly #echoes = new Map<string, number>();

  constructor(count: number) {
    this.monitors = indices(count).map(
      (self) =>
        new LinkMonitor({
          self,
          voters: () => indices(count),
          leader_timeout_ms: 400,
          heartbeat_ms: TICK_MS,
          probe: (peer, size, onConnected) => {
            if (size === 'jumbo') this.jumbo_probes++;
            const is_too_large = size === 'jumbo' && this.drops(self, peer, 'jumbo');
            if (!is_too_large && !this.drops(self, peer, 'tcp')) onConnected();
            return () => undefined;
          },
          reached: () => this.journal_lengths[self] ?? 0,
          probeTunnel: (_peer, onSuccess) => onSuccess(),
          phaseOf: (voter) => this.phases[voter] ?? 'replica',
          pace: () => this.paces[self] ?? 'fast',
          canServe: (voter) => !this.unable.has(voter),
          onExclusion: (_, exclusion) => (this.exclusions += Number(exclusion !== undefined)),
          now_ms: () => this.#now_ms,
        }),
    );
    for (const node of indices(count)) this.paused.add(node);
    for (const node of indices(count)) {
      this.paused.delete(node);
      this.run(1_800);
    }
  }

  run(ms: number): void {
    const running = indices(this.monitors.length).filter((node) => !this.paused.has(node));
    for (const end_ms = this.#now_ms + ms; this.#now_ms < end_ms;) {
      this.#now_ms += TICK_MS;
      for (const from of running) {
        for (const to of running.filter((one) => one !== from && !this.drops(from, one, 'udp'))) {
          this.#echoes.set(`${from} ${to}`, this.#now_ms);
          this.monitors[to]!.onGreeting(from, {
            heard: this.#echoes.get(`${to} ${from}`) ?? 0,
            committed: this.commit_indexes[from] ?? 0,
            reached: this.journal_lengths[from] ?? 0,
            links: this.monitors[from]!.report,
            pace: this.paces[from] ?? 'fast',
          });
        }
        this.monitors[from]!.tick();
      }
    }
  }

  excludedBy(node: number): number[] {
    return indices(this.monitors.length).filter((voter) => this.monitors[node]!.isExcluded(voter));
  }
}

const FAULTS_OF_NODE_0: Record<string, Drops> = {
  'receives nothing': (from, to, transport) => to === 0 || (from === 0 && transport === 'tcp'),
  'receives no datagram': (_, to, transport) => to === 0 && transport === 'udp',
  'accepts no connection': (_, to, transport) => to === 0 && transport === 'tcp',
  'cannot connect': (from, _, transport) => from === 0 && transport === 'tcp',
};

describe('link checks', () => {
  for (const [fault, drops] of Object.entries(FAULTS_OF_NODE_0)) {
    it(`exclude a voter that ${fault} within 8.4 s, until it has recovered`, () => {
      for (const count of [3, 5]) {
        const nodes = new Nodes(count);
        nodes.drops = drops;
        for (const ms of [8_400, 60_000]) {
          nodes.run(ms);
          for (const node of indices(count).slice(1)) expect(nodes.excludedBy(node)).to.deep.equal([0]);
        }
        nodes.drops = () => false;
        nodes.run(3_000);
        expect(indices(count).flatMap((node) => nodes.excludedBy(node))).to.deep.equal([]);
        expect(nodes.monitors.flatMap(({ broken }) => broken)).to.deep.equal([]);
        expect(nodes.exclusions, 'at most one by each node').to.be.at.most(count);
      }
    });
  }

  it('exclude a voter that loses jumbo frames in either direction, once it has proposed a write', () => {
    for (const is_incoming of [true, false]) {
      const nodes = new Nodes(3);
      nodes.run(4_000);
      nodes.drops = (from, to, transport) => transport === 'jumbo' && (is_incoming ? to : from) === 0;
      nodes.journal_lengths = [1];
      for (const ms of [8_400, 60_000]) {
        nodes.run(ms);
        expect(nodes.excludedBy(1)).to.eql([0]);
      }
      nodes.drops = () => false;
      nodes.run(3_000);
      expect(nodes.excludedBy(1)).to.eql([]);
    }
  });

  it('exclude no voter when all links lose jumbo frames, at any moment of the first write', () => {
    for (let delay_ms = 0; delay_ms < 2_000; delay_ms += TICK_MS) {
      const nodes = new Nodes(3);
      nodes.run(4_000 + delay_ms);
      nodes.drops = (_from, _to, transport) => transport === 'jumbo';
      nodes.journal_lengths = [1];
      nodes.run(20_000);
      expect([nodes.exclusions, nodes.monitors[1]!.broken.length]).to.eql([0, 6]);
    }
  });

  it('send one jumbo probe in each direction of a link while the cluster is idle', () => {
    const nodes = new Nodes(3);
    nodes.run(60_000);
    expect(nodes.jumbo_probes).to.equal(6);
  });

  it('report failed connections of a primary, and exclude it only once it stops serving', () => {
    for (const fault of ['accepts no connection', 'cannot connect']) {
      const nodes = new Nodes(3);
      nodes.phases = ['serving'];
      nodes.drops = FAULTS_OF_NODE_0[fault]!;
      nodes.run(60_000);
      expect(nodes.exclusions, fault).to.equal(0);
      expect(nodes.monitors[1]!.broken.map((link) => link.fault)).to.eql(['connect', 'connect']);
      nodes.phases = ['paused'];
      nodes.run(8_400);
      expect(nodes.excludedBy(1), fault).to.eql([0]);
    }
  });

  it('exclude a replica that accepts no connection and opens none, although its tunnel works', () => {
    const nodes = new Nodes(3);
    nodes.phases = ['replica', 'serving'];
    nodes.drops = (from, to, transport) => transport === 'tcp' && (from === 0 || to === 0);
    nodes.run(8_400);
    expect(nodes.excludedBy(1)).to.eql([0]);
  });

  it('reject a commit index only if its sole source is excluded and accepts no connection', () => {
    const nodes = new Nodes(3);
    nodes.commit_indexes = [9, 7, 8];
    const cases: [Drops, number[]][] = [
      [FAULTS_OF_NODE_0['accepts no connection']!, [9]],
      [FAULTS_OF_NODE_0['cannot connect']!, []],
      [(_from, _to, transport) => transport === 'tcp', []],
    ];
    for (const [drops, expected] of cases) {
      nodes.drops = drops;
      nodes.run(20_000);
      const rejected = [8, 9].filter((committed) =>
        nodes.monitors[1]!.isUnfetchable(0 as AgentIndex, committed),
      );
      expect(rejected).to.deep.equal(expected);
    }
  });

  it('readmit an isolated voter when the majority needs it, or no other voter can serve', () => {
    for (const change of [
      (nodes: Nodes) => nodes.paused.add(2),
      (nodes: Nodes) => nodes.unable.add(1).add(2),
    ]) {
      const nodes = new Nodes(3);
      nodes.drops = FAULTS_OF_NODE_0['accepts no connection']!;
      nodes.run(10_000);
      expect([nodes.excludedBy(0), nodes.excludedBy(1)]).to.deep.equal([[0], [0]]);
      change(nodes);
      nodes.run(1_600);
      expect([nodes.excludedBy(0), nodes.excludedBy(1)]).to.deep.equal([[], []]);
    }
  });

  it('exclude no voter when TCP fails and recovers everywhere, at any moment', () => {
    for (let delay_ms = 0; delay_ms < 2_000; delay_ms += TICK_MS) {
      const nodes = new Nodes(3);
      nodes.run(delay_ms);
      nodes.drops = (_from, _to, transport) => transport === 'tcp';
      nodes.run(20_000);
      expect(nodes.monitors[0]!.broken).to.have.length(6);
      nodes.drops = () => false;
      nodes.run(20_000);
      expect(nodes.exclusions).to.equal(0);
    }
  });

  it('exclude a slow voter for a fast one, until it recovers or no majority is faster', () => {
    const nodes = new Nodes(3);
    const steps: [Pace[], number[]][] = [
      [['slow', 'slow', 'slow'], []],
      [['slow', 'moderate', 'moderate'], []],
      [['slow', 'fast', 'moderate'], [0]],
      [['moderate', 'fast', 'slow'], [2]],
      [['slow', 'fast', 'moderate'], [0]],
      [['slow', 'fast', 'fast'], [0]],
      [['slow', 'moderate', 'moderate'], [0]],
      [['slow', 'slow', 'fast'], []],
      [['slow', 'fast', 'fast'], [0]],
      [['moderate', 'fast', 'fast'], []],
    ];
    for (const [paces, excluded] of steps) {
      nodes.paces = paces;
      nodes.run(3_200);
      for (const node of indices(3)) expect(nodes.excludedBy(node), paces.join()).to.deep.equal(excluded);
    }
  });

  it('exclude no voter that is so busy that it greets once a second and needs 12 s for a probe', () => {
    const nodes = new Nodes(3);
    nodes.drops = (from, to, transport) => transport === 'tcp' && (from === 0 || to === 0);
    for (let second = 0; second < 12; second++) {
      nodes.paused.add(0);
      nodes.run(1_000 - TICK_MS);
      nodes.paused.delete(0);
      nodes.run(TICK_MS);
    }
    expect(nodes.exclusions).to.equal(0);
  });

  it('only report a single broken link, also on the node that it does not affect', () => {
    const nodes = new Nodes(3);
    nodes.drops = (from, to) => from + to === 3;
    nodes.run(20_000);
    expect(nodes.monitors[0]!.broken).to.deep.equal([
      { member: 2, peer: 3, fault: 'down' },
      { member: 3, peer: 2, fault: 'down' },
    ]);
    expect(nodes.exclusions).to.equal(0);
  });

  it('exclude no voter during an hour of random pauses and 20% lost datagrams', () => {
    const random = new SeededRandom(1);
    const nodes = new Nodes(3);
    nodes.drops = (_from, _to, transport) => transport === 'udp' && random.below(5) === 0;
    for (let i = 0; i < 720; i++) {
      const node = random.below(3);
      if (!nodes.paused.delete(node)) nodes.paused.add(node);
      nodes.run(random.below(10_000));
    }
    expect(nodes.exclusions).to.equal(0);
  });

  it('leave a voter with working links to a majority, for every set of broken links among five', () => {
    const all = indices(5);
    const pairs = all.flatMap((a) => all.slice(a + 1).map((b) => [a, b] as const));
    let cases = 0;
    for (let code = 0; code < 3 ** pairs.length; code++) {
      const reports = new Map(
        all.map((voter) => [voter, { faults: new Map<AgentIndex, LinkFault>(), pace: undefined }]),
      );
      for (const [i, [a, b]] of pairs.entries()) {
        const fault = ([undefined, 'tcp', 'down'] as const)[Math.floor(code / 3 ** i) % 3];
        if (fault !== undefined) reports.get(a)!.faults.set(b, fault);
      }
      const excluded = [
        ...excludedVoters({ reports, voters: 5, canServe: () => true, isExcluded: () => false }).keys(),
      ];
      if (excluded.length === 0) continue;
      cases++;
      const working = pairs.filter(
        ([a, b]) => !reports.get(a)!.faults.has(b) && !excluded.includes(a) && !excluded.includes(b),
      );
      const has_leader = all.some((voter) => working.filter((pair) => pair.includes(voter)).length >= 2);
      expect(has_leader, `links ${code}`).to.equal(true);
    }
    expect(cases).to.be.above(1_000);
  });

  it('ignore malformed and unknown items of a report', () => {
    expect([...parseLinkFaults('2:tcp,0:udp,x,3:mtu,-4:udp,5:down')]).to.deep.equal([
      [1, 'tcp'],
      [4, 'down'],
    ]);
  });
});
