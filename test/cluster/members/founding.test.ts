/** A seeded model of `--auto-init`: the real rule, with crashes, lost volumes, partitions and delayed messages. */
import { expect } from 'chai';
import {
  nextFoundingStep,
  type EmptyNode,
  type FoundingStep,
  type PollResponse,
} from '../../../src/cluster/members/founding.js';
import { EVERY } from '../../support/depth.js';
import { SeededRandom } from '../../support/random.js';

type Rule = typeof nextFoundingStep;

const SEEDS = EVERY ? 50_000 : 1_000;
const FAULTY_STEPS = 400;
const MAX_QUIET_STEPS = 5_000;
const NO_RESPONSE: PollResponse = { state: 'unknown', reason: 'no response' };

/** The state that a crash discards. */
interface Process {
  proposal: readonly string[];
  /** The responses of the current poll. Each shows its sender at the moment when the request arrived. */
  readonly responses: Map<Machine, PollResponse>;
  /** A decision that has not taken effect yet. */
  pending?: FoundingStep | undefined;
  is_joining?: true;
}

interface Machine {
  readonly name: string;
  volume: string;
  /** Defined once the volume has an identity. */
  founders: readonly string[] | undefined;
  process: Process | undefined;
  partition: number;
  /** The probability of a step. The messages and the disk of a slow machine take long. */
  speed: number;
}

class World {
  readonly machines: Machine[];
  readonly #members: string[];
  #volumes = 0;
  has_lost_volume = false;

  constructor(
    private readonly random: SeededRandom,
    private readonly rule: Rule,
  ) {
    this.#members = Array.from({ length: random.pick([2, 3, 3, 5]) }, (_, i) => `node-${i}`);
    this.machines = this.#members.map((name) => ({
      name,
      volume: this.#newVolume(),
      founders: undefined,
      process: undefined,
      partition: 0,
      speed: 1,
    }));
  }

  runWithFaults(): void {
    const fault_rate = this.random.pick([0.02, 0.1, 0.3]);
    const loses_volumes = this.random.chance(0.7);
    for (let i = 0; i < FAULTY_STEPS; i++) {
      const machine = this.random.pick(this.machines);
      if (this.random.chance(fault_rate)) this.#injectFault(machine, loses_volumes);
      else if (this.random.chance(machine.speed)) this.#step(machine);
    }
  }

  /** Runs without faults until every machine is initialized or has turned to `--join`. */
  settle(): void {
    for (const machine of this.machines) {
      machine.partition = 0;
    }
    for (let i = 0; i < MAX_QUIET_STEPS; i++) {
      this.#restartAfterTotalLoss();
      if (this.machines.every(({ founders, process }) => founders !== undefined || process?.is_joining)) {
        return;
      }
      this.#step(this.random.pick(this.machines));
    }
    throw new Error('the nodes wait forever');
  }

  /** A node that has seen a cluster creates none, so the operator restarts it if nothing is left of that cluster. */
  #restartAfterTotalLoss(): void {
    if (this.machines.some(({ founders }) => founders !== undefined)) return;
    for (const machine of this.machines) {
      if (machine.process?.is_joining) machine.process = undefined;
    }
  }

  #newVolume(): string {
    return `volume-${this.#volumes++}`;
  }

  #injectFault(machine: Machine, loses_volumes: boolean): void {
    const fault = this.random.pick(['crash', 'loss', 'partition', 'delay'] as const);
    if (fault === 'partition') machine.partition = Number(this.random.chance(0.2));
    else if (fault === 'delay') machine.speed = this.random.pick([0.05, 1, 1]);
    else machine.process = undefined;
    if (fault !== 'loss' || !loses_volumes) return;
    machine.volume = this.#newVolume();
    machine.founders = undefined;
    this.has_lost_volume = true;
  }

  #step(machine: Machine): void {
    machine.process ??= { proposal: [], responses: new Map() };
    const { process } = machine;
    const own = this.#responseOf(machine);
    if (own.state !== 'empty') return;
    if (process.pending !== undefined) return this.#apply(machine, process, process.pending);
    const missing = this.machines.filter((peer) => peer !== machine && !process.responses.has(peer));
    if (missing.length > 0) {
      const peer = this.random.pick(missing);
      process.responses.set(
        peer,
        peer.partition === machine.partition ? this.#responseOf(peer) : NO_RESPONSE,
      );
      return;
    }
    process.pending = this.rule(
      own,
      this.machines.map((peer) => process.responses.get(peer) ?? own),
    );
    process.responses.clear();
  }

  #responseOf({ name, volume, founders, process }: Machine): PollResponse {
    if (process === undefined || process.is_joining) return NO_RESPONSE;
    if (founders !== undefined) return { state: 'running', members: this.#members, founders };
    return { state: 'empty', self: name, members: this.#members, volume, proposal: process.proposal };
  }

  #apply(machine: Machine, process: Process, step: FoundingStep): void {
    process.pending = undefined;
    if (step.action === 'join') process.is_joining = true;
    if (step.action === 'propose') process.proposal = step.founders;
    if (step.action !== 'initialise') return;
    if (!step.founders.includes(machine.volume)) throw new Error('an empty volume has replaced a founder');
    if (
      this.machines.some(({ founders }) => founders !== undefined && founders.join() !== step.founders.join())
    ) {
      throw new Error('a second cluster was created');
    }
    machine.founders = step.founders;
  }
}

/** Returns the first violation whose message contains `text`. */
function findViolation(rule: Rule, text = ''): string | undefined {
  for (let seed = 1; seed <= SEEDS; seed++) {
    const world = new World(new SeededRandom(seed), rule);
    try {
      world.runWithFaults();
      world.settle();
      const founders = world.machines.flatMap((machine) => machine.founders ?? []);
      for (const machine of world.machines) {
        const is_founder = !world.has_lost_volume || founders.includes(machine.volume);
        if (is_founder && machine.founders === undefined) throw new Error('a founder was left out');
      }
    } catch (error) {
      if (String(error).includes(text)) return `seed ${seed}: ${String(error)}`;
    }
  }
  return undefined;
}

const FAULTY_RULES: readonly (readonly [title: string, violation: string, rule: Rule])[] = [
  [
    'decides after one poll',
    'a second cluster',
    (own, responses) => {
      const step = nextFoundingStep(own, responses);
      return step.action === 'propose' ? { ...step, action: 'initialise' } : step;
    },
  ],
  [
    'takes an unreachable node for an empty one',
    'a second cluster',
    (own, responses) => {
      const assumeEmpty = (self: string): EmptyNode => ({ ...own, self, volume: self });
      return nextFoundingStep(
        own,
        responses.map((one, i) => (one === NO_RESPONSE ? assumeEmpty(own.members[i]!) : one)),
      );
    },
  ],
  [
    'ignores the volume id',
    'replaced a founder',
    (own, responses) => {
      const running = responses.find((response) => response.state === 'running');
      return running
        ? { action: 'initialise', founders: running.founders }
        : nextFoundingStep(own, responses);
    },
  ],
  [
    'always joins a running node',
    'left out',
    (own, responses) =>
      responses.some(({ state }) => state === 'running')
        ? { action: 'join' }
        : nextFoundingStep(own, responses),
  ],
];

describe('the rule of --auto-init', function () {
  this.timeout(300_000);

  it(`never creates a second cluster, and admits every founder, in ${SEEDS} seeds`, () => {
    expect(findViolation(nextFoundingStep)).to.equal(undefined);
  });

  for (const [title, violation, rule] of FAULTY_RULES) {
    it(`has a model that detects a rule that ${title}`, () => {
      expect(findViolation(rule, violation)).to.be.a('string');
    });
  }

  const own: EmptyNode = {
    state: 'empty',
    self: 'a',
    members: ['a', 'b'],
    volume: '1',
    proposal: ['1', '2'],
  };
  for (const [difference, reason] of [
    [{ members: ['a', 'b', 'c'] }, 'another --join list'],
    [{ self: 'a' }, 'leads to the node a'],
    [{ volume: '1' }, 'share a data directory'],
  ] as const) {
    it(`waits for a peer with ${JSON.stringify(difference)}`, () => {
      const peer = { ...own, self: 'b', volume: '2', ...difference };
      expect(nextFoundingStep(own, [own, peer]))
        .to.have.property('reason')
        .that.includes(reason);
    });
  }
});
