import { formatAddress, type Address } from '../../core/types/address.js';
import { quorumSize } from '../../core/types/quorum.js';
import type { Log } from '../../common/logging.js';
import type { ReplicationMember, ReplicationPeers } from '../../server/members/replication-peers.js';
import type { Epochs } from '../common/log-entries.js';
import { timeoutsFor, type Member } from './state-machine.js';

/** A leader that doesn't run the program offers the lead to the node that does, so often at most. */
const GIVE_LEAD_MS = 2_000;

/** A line about what keeps the program from its first start comes when that lasts for so long, and again. */
const LINE_MS = 10_000;

/** Members that were silent for so long have ended, as when all nodes are stopped together. */
const GONE_MS = 1_000;

/** Which members could run the program, and where it runs now. */
export class Candidates {
  readonly #replication: ReplicationPeers;
  readonly #log: Log;
  /** Since when this node leads; undefined: it doesn't. */
  #leads_ms: number | undefined;
  #gave_lead_ms = -Infinity;
  #told_ms = performance.now();
  #holder = '';

  constructor(replication: ReplicationPeers, log: Log) {
    this.#replication = replication;
    this.#log = log;
  }

  get #heard(): ReplicationMember[] {
    const { members, leader_timeout_ms } = this.#replication;
    const { failover_ms } = timeoutsFor(leader_timeout_ms);
    return members.filter(({ heard_ms_ago }) => heard_ms_ago <= failover_ms);
  }

  /** Whether enough members are there for the log to answer. */
  get hasMajority(): boolean {
    const { members, voters } = this.#replication;
    const there = members.filter(({ role, heard_ms_ago }) => role === 'voter' && heard_ms_ago <= GONE_MS);
    return there.length >= quorumSize(voters);
  }

  /** Those who could run the program, the best first: this node, and then those that lack least of the log. */
  eligible({ has_files }: Epochs): Member[] {
    const heard = this.#heard.filter(({ role }) => role === 'voter');
    const fit = has_files ? heard : this.#withFile(heard);
    this.#tell(typeof fit === 'string' ? fit : undefined);
    if (typeof fit === 'string') return [];
    const { self } = this.#replication;
    return fit
      .filter(({ session, is_failing }) => session > 0 && !is_failing)
      .toSorted(
        (a, b) => Number(b.node === self) - Number(a.node === self) || a.behind - b.behind || a.node - b.node,
      )
      .map(({ node, session }) => ({ node, session }));
  }

  /** The program begins with the database that is there. So all members have to say first whether they have one. A text says what is in the way. */
  #withFile(heard: readonly ReplicationMember[]): readonly ReplicationMember[] | string {
    const missing = this.#replication.voters - heard.length;
    if (missing > 0)
      return `the program starts for the first time when all members run with --keep: ${missing} are missing`;
    const odd = heard.find(({ file }) => countIn(file) !== countIn(heard[0]?.file ?? ''));
    if (odd !== undefined) {
      const [one, other] = [heard[0] ?? odd, odd].map(
        ({ address, file }) => `${formatAddress(address)} names ${countIn(file)}`,
      );
      return `--keep differs: ${one} databases, and ${other}. Name the same everywhere`;
    }
    const owners = heard.filter(({ file }) => /[^,]/.test(file));
    const other = owners.find(({ file }) => file !== owners[0]?.file);
    if (owners[0] === undefined || other === undefined) return owners.length > 0 ? owners : heard;
    const names = [owners[0], other].map(({ address }) => formatAddress(address)).join(' and ');
    return `${names} both have a database there, and they differ. Move one of them away, and start that node again`;
  }

  /** Undefined: nothing is in the way. A member that is silent for a moment is no reason for a line. */
  #tell(text: string | undefined): void {
    const now_ms = performance.now();
    if (text !== undefined && now_ms - this.#told_ms < LINE_MS) return;
    this.#told_ms = now_ms;
    if (text !== undefined) this.#log('warn', 'keep-waits', text);
  }

  /** Where clients reach the program at another node; undefined: it runs nowhere, as far as this node has heard. */
  frontOfHolder(number: number): { readonly epoch: number; readonly address: Address } | undefined {
    const { self, members } = this.#replication;
    const [holder] = members
      .filter(({ node, runs }) => node !== self && runs > 0)
      .toSorted((a, b) => b.runs - a.runs);
    const port = holder?.fronts.split(',')[number];
    if (holder === undefined || port === undefined) return undefined;
    return { epoch: holder.runs, address: { address: holder.address.address, port } };
  }

  /** What the program says waits for the leader, so the lead follows the program. */
  giveLead(): void {
    const { self, leads } = this.#replication;
    const holder = this.#heard.find(({ runs }) => runs > 0);
    this.#tellHolder(holder);
    const now_ms = performance.now();
    this.#leads_ms = leads ? (this.#leads_ms ?? now_ms) : undefined;
    if (this.#leads_ms === undefined || holder === undefined || holder.node === self) return;
    // This node may lead as that one has just died, and would hand over to nobody.
    if (now_ms - holder.heard_ms_ago < this.#leads_ms) return;
    if (now_ms - this.#gave_lead_ms < GIVE_LEAD_MS) return;
    this.#gave_lead_ms = now_ms;
    void this.#replication.handLeadTo(holder.node);
  }

  #tellHolder(holder: ReplicationMember | undefined): void {
    if (holder === undefined) return;
    const text = `the program runs at ${formatAddress(holder.address)} (epoch ${holder.runs})`;
    if (text === this.#holder) return;
    this.#holder = text;
    if (holder.node !== this.#replication.self)
      this.#log('info', 'keep-follows', `${text}; this node has a copy`);
  }
}

/** Digests of databases stand between commas. */
function countIn(files: string): number {
  return files.split(',').length;
}
