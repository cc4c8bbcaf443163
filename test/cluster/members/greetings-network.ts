import { compareAddresses, formatAddress, type Address } from '../../../src/core/types/address.js';
import { agentIndex, entry, type AgentIndex } from '../../../src/core/types/ids.js';
import { firstMembers, memberAt } from '../../../src/core/types/membership.js';
import type { Greeting } from '../../../src/core/types/message.js';
import type { MemberMetadataMap } from '../../../src/journal/member-metadata.js';
import { Greetings } from '../../../src/cluster/members/greetings.js';

export const ADDRESSES: readonly Address[] = ['7001', '7002', '7003', '7004', '7005'].map((port) => ({
  address: '127.0.0.1',
  port,
}));
export const DELAY_MS = 1;
export const TIMEOUT_MS = 400;

/** The state of a member that survives a restart. */
export interface Disk {
  readonly journal: string;
  readonly groups: number;
  readonly notes: MemberMetadataMap;
}

interface Due {
  readonly at_ms: number;
  readonly run: () => void;
}

/** A simulated clock and network for several members. */
export class SimulatedNetwork {
  now_ms = 0;
  disk_ms = 5;
  readonly members = new Map<string, Member>();
  /** All greetings sent, so that a test can replay them. */
  readonly sent: { from: Address; to: Address; greeting: Greeting }[] = [];
  cut: (from: Address, to: Address) => boolean = () => false;
  /** Members that were removed by the latest change of voters. */
  readonly gone = new Set<AgentIndex>();
  #incarnations = 0;
  #due: Due[] = [];

  after(ms: number, run: () => void): () => void {
    const due = { at_ms: this.now_ms + ms, run };
    this.#due.push(due);
    return () => {
      this.#due = this.#due.filter((one) => one !== due);
    };
  }

  async pass(ms: number): Promise<void> {
    const end_ms = this.now_ms + ms;
    for (;;) {
      await new Promise(setImmediate);
      const [next] = this.#due.sort((a, b) => a.at_ms - b.at_ms);
      if (next === undefined || next.at_ms > end_ms) break;
      this.#due.shift();
      this.now_ms = Math.max(this.now_ms, next.at_ms);
      next.run();
    }
    this.now_ms = end_ms;
  }

  start(port: number, disk: Disk, agents = ADDRESSES.slice(0, 3), cluster?: string): Member {
    const self = ADDRESSES[port - 7001]!;
    const incarnation = `life${++this.#incarnations}`;
    const member = new Member(this, self, [...agents].sort(compareAddresses), disk, incarnation, cluster);
    this.members.set(formatAddress(self), member);
    member.greetings.start();
    return member;
  }

  send(from: Address, to: Address, greeting: Greeting): void {
    this.sent.push({ from, to, greeting });
    if (!this.cut(from, to)) this.deliver(from, to, greeting);
  }

  deliver(from: Address, to: Address, greeting: Greeting): void {
    this.after(DELAY_MS, () => this.members.get(formatAddress(to))?.receive(from, greeting));
  }
}

export class Member {
  readonly greetings: Greetings;
  readonly log: string[] = [];
  groups: number;
  format = 4;
  kept: MemberMetadataMap;
  last_message_ms: number | undefined;

  constructor(
    readonly network: SimulatedNetwork,
    readonly self: Address,
    readonly agents: readonly Address[],
    readonly disk: Disk,
    incarnation: string,
    cluster: string | undefined,
  ) {
    this.groups = disk.groups + 1;
    this.kept = disk.notes;
    this.greetings = new Greetings({
      self: this.#index(self)!,
      agents,
      cluster,
      journal: disk.journal,
      incarnation,
      began: disk.groups,
      notes: disk.notes,
      heartbeat_ms: 200,
      timeout_ms: TIMEOUT_MS,
      first_count: Number(incarnation.slice(4)) * 1_000_000,
      reached: () => this.groups,
      format: () => this.format,
      memberOf: (agent) => {
        const member = memberAt(firstMembers(agents), agent);
        return member && network.gone.has(agent) ? { ...member, role: 'gone' } : member;
      },
      others: agents.map((_, i) => agentIndex(i)).filter((agent) => agent !== this.#index(self)),
      peerState: () => ({
        ...{ committed: entry(0), changes: 0, release: '', unfit: '' },
        ...{ version: '', saved: entry(0), silent_from: 0, next_version: '', next_state: 0 },
      }),
      notReadyReason: () => '',
      command: (words) => `paxosd ${words}`,
      greet: (to, greeting) => network.send(self, agents[to]!, greeting),
      keep: (notes) =>
        new Promise((resolve) => {
          network.after(network.disk_ms, () => {
            this.kept = notes;
            resolve();
          });
        }),
      lastSeenAt: () => this.last_message_ms,
      onBeat: () => undefined,
      after: (ms, done) => network.after(ms, done),
      now_ms: () => network.now_ms,
      log: (_level, code) => this.log.push(code),
    });
  }

  #index(address: Address): AgentIndex | undefined {
    const i = this.agents.findIndex((agent) => formatAddress(agent) === formatAddress(address));
    return i < 0 ? undefined : agentIndex(i);
  }

  receive(from: Address, greeting: Greeting): void {
    const index = this.#index(from);
    if (index === undefined) this.greetings.meet(from, greeting);
    else this.greetings.receive(index, greeting);
  }

  /** Kills the member and returns its disk. */
  kill(): Disk {
    this.network.members.delete(formatAddress(this.self));
    void this.greetings.stop();
    return { journal: this.disk.journal, groups: this.groups, notes: this.kept };
  }

  /** Whether this member both accepts messages from the peer at `port` and sends to it. */
  communicatesWith(port: number): boolean {
    const index = this.#index(ADDRESSES[port - 7001]!)!;
    return this.greetings.mayAccept(index) && this.greetings.mayAddress(index);
  }

  refusal(port: number): string | undefined {
    return this.greetings.refusal(this.#index(ADDRESSES[port - 7001]!)!);
  }
}

export const fresh = (journal: string): Disk => ({
  journal: journal.padEnd(32, '0'),
  groups: 0,
  notes: new Map(),
});

export async function threeOf(network: SimulatedNetwork): Promise<Member[]> {
  const members = ['aa', 'bb', 'cc'].map((name, i) => network.start(7001 + i, fresh(name)));
  await network.pass(50);
  return members;
}
