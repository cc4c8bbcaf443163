import { isNoOp, sameDecree, type Decree } from '../../../../src/core/types/decree.js';
import { agentIndex, type Entry } from '../../../../src/core/types/ids.js';
import type { JournalRecord } from '../../../../src/core/types/record.js';
import { textOf } from '../../../../src/core/types/value.js';
import { mustHold } from '../report/failure.js';
import { DurableRecords } from './compaction.js';
import { Generations, type ApplicationEntry } from '../../../../tools/lab/generations.js';
import type { Electorate } from '../../../../src/core/types/membership.js';

/** A node's durable state, derived from its records independently of the core. */
export interface DurableNode {
  readonly records: DurableRecords;
  readonly used: Set<number>;
  highest_used: number;
  promised: number;
  /** The owner of each promised round. */
  readonly owners: Map<number, number>;
  /** Entry → round → decree, for all acceptances ever made. */
  readonly accepted: Map<number, Map<number, Decree>>;
  readonly learnt: Map<number, Decree>;
  length: number;
  committed: number;
  /** Every entry below this is in the journal or in a snapshot. */
  held: number;
}

export interface Chosen {
  readonly decree: Decree;
  readonly round: number;
}

/** Computed independently, so that a bug in the core's quorum cannot hide itself. */
export function majorityOf(nodes: number): number {
  return Math.ceil((nodes + 1) / 2);
}

export function show(decree: Decree): string {
  return isNoOp(decree)
    ? 'no-op'
    : `${decree.id}/${decree.no} ${JSON.stringify(textOf(decree.value).slice(0, 40))}`;
}

/**
 * All durable votes of all nodes and incarnations, and the values that they choose (test/system/faults/README.md,
 * invariants 1, 2, 4 and 5). /
 */
export class Votes {
  readonly disks: DurableNode[];
  readonly chosen = new Map<number, Chosen>();
  /** Entry → round → the nodes that accepted. */
  readonly #voters = new Map<number, Map<number, { readonly decree: Decree; readonly nodes: Set<number> }>>();
  /** The voters of each generation. */
  readonly #generations: Generations;
  /**
   * Round → candidate → its generation of voters. Candidates of different generations may share a round, but
   * only one can win.
   */
  readonly #campaigns = new Map<number, Map<number, number>>();
  /** Round → the generation of its leader. */
  readonly #led = new Map<number, number>();

  /** The campaigns that use a claim, as `round/candidate`, and the winner of each generation's claim. */
  readonly #claim_campaigns = new Set<string>();
  readonly #winners = new Map<number, number>();
  /** Round → its leader, for claim terms. */
  readonly #claim_terms = new Map<number, number>();

  /** `nodes` of the `machines` are voters initially. */
  constructor(
    nodes: number,
    private readonly onChosen: (entry: number, decree: Decree, round: number) => void,
    machines = nodes,
  ) {
    this.#generations = new Generations(Array.from({ length: nodes }, (_, node) => agentIndex(node)));
    this.disks = Array.from({ length: machines }, (_, node) => ({
      records: new DurableRecords(node),
      used: new Set<number>(),
      highest_used: -1,
      promised: -1,
      owners: new Map<number, number>(),
      accepted: new Map<number, Map<number, Decree>>(),
      learnt: new Map<number, Decree>(),
      length: 0,
      committed: 0,
      held: 0,
    }));
  }

  disk(node: number): DurableNode {
    const disk = this.disks[node];
    if (disk === undefined) throw new RangeError(`no node ${node}`);
    return disk;
  }

  /** Applies a record that has become durable. */
  fold(node: number, record: JournalRecord): void {
    const disk = this.disk(node);
    disk.records.add(record);
    switch (record.verdict) {
      case 'used':
        mustHold(record.round > disk.highest_used, '4 used', () => `node ${node} uses ${record.round} again`);
        disk.used.add(record.round);
        disk.highest_used = record.round;
        // The node has sent no Prepare for this round yet, so any earlier one was forged by the packet fuzzer.
        this.#campaigns.get(record.round)?.delete(node);
        return;
      case 'promised':
        this.#noteCampaign(record.round, record.owner, record.generation);
        return this.#promise(node, record.round, record.owner);
      case 'accepted':
        this.#promise(node, record.round, record.owner);
        this.#lead(record.round, record.owner);
        return this.#accept(node, record.entry, record.round, record.decree);
      case 'learnt':
        disk.learnt.set(record.entry, record.decree);
        return this.mustBeChosen(node, record.entry, record.decree, 'learnt');
      case 'committed':
        mustHold(
          record.committed >= disk.committed,
          '4 committed',
          () => `the commit index of node ${node} decreases`,
        );
        disk.committed = record.committed;
    }
  }

  /** Number of changes of voters. */
  get generation(): number {
    return this.#generations.last;
  }

  /** Number of changes of voters below an entry. */
  generationAt(entry: Entry): number {
    return this.#generations.at(entry);
  }

  /** The entry's version change or skip, if any. */
  applicationAt(entry: number): ApplicationEntry | undefined {
    return this.#generations.applicationAt(entry);
  }

  /**
   * A promise made for an AcceptRequest of a compacted entry has no generation. The owner's own promise came
   * earlier and has it.
   */
  #noteCampaign(round: number, owner: number, generation: number | undefined): void {
    const campaigns = this.#campaigns.get(round) ?? new Map<number, number>();
    const known = campaigns.get(owner) ?? generation ?? 0;
    mustHold(
      known === (generation ?? known),
      '2 owner',
      () => `node ${owner} campaigns in two generations for round ${round}`,
    );
    this.#campaigns.set(round, campaigns.set(owner, known));
  }

  #lead(round: number, owner: number): void {
    if (this.#led.has(round)) return;
    this.#led.set(round, this.#campaigns.get(round)?.get(owner) ?? 0);
    if (this.#claim_campaigns.has(`${round}/${owner}`)) this.#claim_terms.set(round, owner);
  }

  /** Records whether a campaign uses a claim. A round whose record a crash has lost may be used again. */
  onCampaign(node: number, round: number, { generation, is_claim }: Electorate): void {
    if (is_claim !== true) return void this.#claim_campaigns.delete(`${round}/${node}`);
    this.#claim_campaigns.add(`${round}/${node}`);
    const winner = this.#winners.get(generation) ?? node;
    mustHold(
      winner === node,
      '18 claim',
      () => `nodes ${winner} and ${node} have won generation ${generation}`,
    );
    this.#winners.set(generation, node);
  }

  /** Whether the nodes that satisfy `isIn` are a majority of the round's voters. */
  #isMajority(round: number, isIn: (node: number) => boolean): boolean {
    const claimant = this.#claim_terms.get(round);
    if (claimant !== undefined) return isIn(claimant);
    const some = new Set([...this.disks.keys()].filter(isIn).map(agentIndex));
    return this.#generations.isMajority(this.#led.get(round) ?? 0, some);
  }

  #promise(node: number, round: number, owner: number): void {
    const disk = this.disk(node);
    mustHold(round >= disk.promised, '4 promised', () => `node ${node}: ${round} below ${disk.promised}`);
    const known = disk.owners.get(round);
    mustHold(known === undefined || known === owner, '2 owner', () => `round ${round} is promised to two`);
    disk.owners.set(round, owner);
    disk.promised = round;
  }

  #accept(node: number, entry: number, round: number, decree: Decree): void {
    const disk = this.disk(node);
    disk.length = Math.max(disk.length, entry + 1);
    const own = disk.accepted.get(entry) ?? new Map<number, Decree>();
    disk.accepted.set(entry, own.set(round, decree));
    const rounds = this.#voters.get(entry) ?? new Map<number, { decree: Decree; nodes: Set<number> }>();
    this.#voters.set(entry, rounds);
    const vote = rounds.get(round) ?? { decree, nodes: new Set<number>() };
    rounds.set(round, vote);
    mustHold(
      sameDecree(vote.decree, decree),
      '2 one value',
      () => `entry ${entry} round ${round}: ${show(vote.decree)} and ${show(decree)}`,
    );
    vote.nodes.add(node);
    if (this.#isMajority(round, (one) => vote.nodes.has(one))) this.#choose(entry, round, decree);
  }

  #choose(entry: number, round: number, decree: Decree): void {
    const known = this.chosen.get(entry);
    if (known === undefined) {
      this.chosen.set(entry, { decree, round });
      this.#generations.follow(this.chosen);
      this.onChosen(entry, decree, round);
      return;
    }
    mustHold(
      sameDecree(known.decree, decree),
      '1 agreement',
      () =>
        `entry ${entry}: ${show(known.decree)} at round ${known.round}, ${show(decree)} at round ${round}`,
    );
  }

  mustBeChosen(node: number, entry: number, decree: Decree, as: string): void {
    const known = this.chosen.get(entry);
    mustHold(
      known !== undefined && sameDecree(known.decree, decree),
      '6 chosen',
      () =>
        `node ${node}: entry ${entry} is ${as} as ${show(decree)}, and chosen is ${known ? show(known.decree) : 'nothing'}`,
    );
  }

  /**
   * A proposal is safe if a quorum can no longer vote below its round and no other value can be chosen in a
   * lower round.
   */
  mustBeSafe(entry: number, round: number, decree: Decree, owner: number): void {
    this.#lead(round, owner);
    mustHold(
      this.#isMajority(round, (node) => this.disk(node).promised >= round),
      '5 safe',
      () => `entry ${entry} round ${round}: too few promised`,
    );
    for (const [lower, vote] of this.#voters.get(entry) ?? []) {
      if (lower >= round || sameDecree(vote.decree, decree)) continue;
      const isPossible = (node: number): boolean => this.disk(node).promised <= lower || vote.nodes.has(node);
      mustHold(
        !this.#isMajority(lower, isPossible),
        '5 safe',
        () => `entry ${entry} round ${round}: ${show(vote.decree)} may be chosen at ${lower}`,
      );
    }
  }

  /** The decrees that the disks hold for the entries from `first` on. A later leader may still choose each. */
  *openDecrees(first: number): Iterable<Decree> {
    for (const { accepted, length } of this.disks) {
      for (let entry = first; entry < length; entry++) {
        const latest = [...(accepted.get(entry)?.values() ?? [])].at(-1);
        if (latest !== undefined && !this.chosen.has(entry)) yield latest;
      }
    }
  }

  /** Number of accepted entries at the end of the log that are not chosen. */
  tail(): number {
    let length = 0;
    for (const disk of this.disks) length = Math.max(length, disk.length);
    let open = 0;
    for (let entry = length - 1; entry >= 0 && open < 64 && !this.chosen.has(entry); entry--) open++;
    return open;
  }
}
