import type { Log } from '../../common/logging.js';
import { formatAddress } from '../../core/types/address.js';
import { ATTACHMENTS_FORMAT, DIRECTORY_FORMAT } from '../../core/types/configuration.js';
import { quorumSize } from '../../core/types/quorum.js';
import type { ReplicationPeers } from '../../cluster/members/replication-peers.js';
import { contentsOf, type Epochs } from '../common/log-entries.js';
import type { Upstream } from '../proxy/router.js';
import { directorySources, wantsDirectory } from './directory-source.js';
import { latestPrimary, type ReplicationMember } from '../../cluster/members/program-status.js';
import { timeoutsFor } from './state.js';
import type { Member } from './events.js';

/**
 * The minimum time between an election or a failed attempt and the transfer of leadership to the primary. A
 * primary that is being moved gives up the leadership, and its successor needs this time to commit the change.
 */
const TRANSFER_MS = 2_000;

/** A primary that does not serve yet becomes the leader once the log has been idle for this long. */
const STALL_MS = 2_000;

/** The reason that delays the first start is logged after this time, and then at this interval. */
const LOG_MS = 10_000;

/**
 * A member that has been unreachable for this long is assumed to have exited, as when all nodes are stopped
 * together.
 */
const GONE_MS = 1_000;

/**
 * The source of a migration may be unreachable this much longer. The copy loads it heavily, the service is
 * paused anyway, and a failover would discard all progress.
 */
const MIGRATION_GRACE_MS = 10_000;

/** After an interrupted migration, the program serves for this long and the source's replica catches up. */
const MIGRATION_RETRY_MS = 30_000;

/** Determines which members can become the primary, and which one is. */
export class Candidates {
  readonly #peers: ReplicationPeers;
  readonly #log: Log;
  /** When this node became the leader; undefined if it is not. */
  #leads_ms: number | undefined;
  #transferred_ms = -Infinity;
  /** The commit index, and since when this node has been the leader without a change of it. */
  #progress: { readonly committed: number; readonly at_ms: number } | undefined;
  readonly #logged_ms = { 'keep-waits': performance.now(), 'keep-migration': performance.now() };
  #primary = '';
  #migration_wait: string | undefined;
  /** When a migration was last seen in progress. */
  #migrating_ms = -Infinity;
  /** The file modes of the databases on the last primary. */
  modes: readonly number[] = [];

  constructor(peers: ReplicationPeers, log: Log) {
    this.#peers = peers;
    this.#log = log;
  }

  /** `source` is the member whose directory a migration is copying. */
  #reachable(source?: number): ReplicationMember[] {
    const { members, leader_timeout_ms } = this.#peers;
    const { failover_ms } = timeoutsFor(leader_timeout_ms);
    return members.filter(
      ({ node, idle_ms }) => idle_ms <= failover_ms + (node === source ? MIGRATION_GRACE_MS : 0),
    );
  }

  /** Whether enough voters are up for the log to respond. */
  get hasMajority(): boolean {
    const { members, voters, witnesses } = this.#peers;
    const up = members.filter(({ role, idle_ms }) => role === 'voter' && idle_ms <= GONE_MS);
    return (
      up.length + witnesses.filter(({ is_present }) => is_present).length >=
      quorumSize(voters + witnesses.length)
    );
  }

  /**
   * Returns the eligible members, best first: those without a known problem, then this node, then by
   * replication lag.
   */
  eligible(epochs: Epochs): Member[] {
    const { has_files, is_directory, databases, node: primary } = epochs;
    const source = this.#copying(epochs)?.node;
    if (source !== undefined) this.#migrating_ms = performance.now();
    const voters = this.#reachable(source).filter(({ role }) => role === 'voter');
    const is_first_directory = !has_files && wantsDirectory(voters);
    // After an upgrade from 0.4.0, the last primary may have writes that no replica has.
    const adopting = voters.filter(
      ({ node, directory }) =>
        contentsOf(epochs) === 'directory' && node === primary && directory === 'adopt',
    );
    const suitable = has_files
      ? adopting.length > 0
        ? adopting
        : voters
      : this.#firstPrimaries(voters, is_first_directory);
    this.#logWait(typeof suitable === 'string' && !this.#is_behind ? suitable : undefined);
    if (typeof suitable === 'string') return [];
    const { self } = this.#peers;
    const rank = ({ node, problem }: ReplicationMember): number =>
      (problem === undefined ? 0 : 2) + (node === self ? 0 : 1);
    const is_filtered =
      databases !== undefined || (is_directory === true && !has_files && !is_first_directory);
    const isDirectory = (node: number): boolean =>
      is_first_directory || (!this.#isLegacy(node) && this.#peers.format >= DIRECTORY_FORMAT);
    return suitable
      .filter(
        ({ node, session, is_failing }) =>
          session > 0 && !is_failing && !(is_filtered && this.#isLegacy(node)),
      )
      .toSorted((a, b) => rank(a) - rank(b) || a.behind - b.behind || a.node - b.node)
      .map(({ node, session }) => ({ node, session, ...(isDirectory(node) && { entry_format: 'tree' }) }));
  }

  /** Whether the log may already have the first start, although this replica has not applied it. */
  get #is_behind(): boolean {
    return this.#peers.primary !== undefined || this.#peers.is_replaying;
  }

  /** Whether a member may run a release that replicates `--keep FILE` with changesets. */
  #isLegacy(node: number): boolean {
    return this.#peers.format < ATTACHMENTS_FORMAT && !this.#peers.supports(node, ATTACHMENTS_FORMAT);
  }

  /** Returns the primary if it is copying its directory in a migration. */
  #copying({ node: primary }: Epochs): ReplicationMember | undefined {
    return this.#peers.members.find(({ node, directory }) => node === primary && directory === 'copying');
  }

  /**
   * Why this node should not yet take over databases that the log has as changesets. That makes the members of
   * earlier releases ineligible, so it waits while one of them can take over.
   */
  upgradeWait({ has_files, has_tree, node: primary }: Epochs): string | undefined {
    if (has_tree || !has_files || this.#peers.format >= ATTACHMENTS_FORMAT) return undefined;
    const other = this.#reachable().find(
      ({ node, role, is_failing }) =>
        role === 'voter' &&
        this.#isLegacy(node) &&
        ((node !== primary && !is_failing) || !this.#peers.supports(node, DIRECTORY_FORMAT)),
    );
    return other && `it is the last choice at a failover until member ${other.node} is upgraded too`;
  }

  /** Why the databases must not be logged as a directory: release 0.4.0 would take that for its `--keep DIR`. */
  get filter_conflict(): string | undefined {
    const other = this.#peers.members.find(
      ({ node, directory }) => this.#isLegacy(node) && (directory === 'files' || directory === 'adopt'),
    );
    return (
      other &&
      `member ${other.node} runs an earlier release with --keep DIR. Upgrade it, or remove that flag there`
    );
  }

  /** Whether this node's directory may become the cluster's now. */
  get is_source(): boolean {
    return this.#sources().some(({ node }) => node === this.#peers.self);
  }

  /**
   * Returns the member that should take over from a primary of `--keep FILE` to replicate the directory, once
   * all members are configured for that.
   */
  migrationTarget(): Member | undefined {
    const able = this.#sources().filter(({ session, is_failing }) => session > 0 && !is_failing);
    const target = able.find(({ node }) => node === this.#peers.self) ?? able[0];
    return target && { node: target.node, session: target.session, entry_format: 'tree' };
  }

  #sources(): readonly ReplicationMember[] {
    const voters = this.#reachable().filter(({ role }) => role === 'voter');
    const found = wantsDirectory(voters) ? this.#firstPrimaries(voters, true) : [];
    const is_early = typeof found !== 'string' && performance.now() - this.#migrating_ms < MIGRATION_RETRY_MS;
    const sources = is_early ? 'the copy was interrupted, and starts again shortly' : found;
    this.#migration_wait =
      typeof sources === 'string' ? `the directory is not replicated yet: ${sources}` : undefined;
    this.#logWait(this.#migration_wait, 'keep-migration');
    return typeof sources === 'string' ? [] : sources;
  }

  /** Why the last call of `migrationTarget` found none, although a member has `--keep DIR`. */
  get migration_wait(): string | undefined {
    return this.#migration_wait;
  }

  /**
   * The first primary must have the initial databases, so all voters must have reported theirs. Returns the
   * reason to wait otherwise.
   */
  #firstPrimaries(
    voters: readonly ReplicationMember[],
    is_directory: boolean,
  ): readonly ReplicationMember[] | string {
    const missing = this.#peers.voters - voters.length;
    if (missing > 0) {
      return `the first start waits until all members run with --keep; still missing: ${missing}`;
    }
    const suitable = is_directory ? directorySources(voters) : databaseSources(voters);
    if (typeof suitable === 'string') return suitable;
    const needs_format = is_directory || voters.every(({ node }) => !this.#isLegacy(node));
    const unsupported = needs_format ? this.#peers.raiseFormat() : undefined;
    if (unsupported !== undefined) return unsupported;
    const { node, problem } = suitable.find((member) => member.problem !== undefined) ?? {};
    const is_stuck = problem !== undefined && suitable.every(({ is_failing }) => is_failing);
    return is_stuck ? `the program cannot start on member ${node}: ${problem}` : suitable;
  }

  #logWait(reason: string | undefined, code: 'keep-waits' | 'keep-migration' = 'keep-waits'): void {
    const now_ms = performance.now();
    if (reason !== undefined && now_ms - this.#logged_ms[code] < LOG_MS) return;
    this.#logged_ms[code] = now_ms;
    if (reason === undefined) return;
    if (code === 'keep-waits') this.#log('warn', 'keep-waits', reason);
    else this.#log('warn', 'keep-migration', reason);
  }

  /** Returns the route to a proxy port on the primary, if that is another node. */
  proxyOfPrimary(front: number): Upstream | undefined {
    const { self, members } = this.#peers;
    const primary = latestPrimary(members.filter(({ node }) => node !== self));
    const port = primary?.fronts.split(',')[front];
    if (primary === undefined || port === undefined) return undefined;
    if (primary.tunnel === true) return { type: 'tunnel', epoch: primary.runs, address: primary.address };
    return { type: 'there', epoch: primary.runs, address: { address: primary.address.address, port } };
  }

  /** Logs a new primary and transfers leadership to it, because each response waits for the leader. */
  followPrimary(epochs: Epochs): void {
    const { self, leads, committed } = this.#peers;
    // A former primary that was paused reports its epoch until it has read the log.
    const serving = latestPrimary(this.#reachable().filter(({ runs }) => runs >= epochs.epoch));
    if (serving !== undefined) this.#notePrimary(serving);
    const now_ms = performance.now();
    if (!leads || committed !== this.#progress?.committed) this.#progress = { committed, at_ms: now_ms };
    const primary =
      serving ?? (now_ms - this.#progress.at_ms >= STALL_MS ? this.#stalled(epochs) : undefined);
    this.#leads_ms = leads ? (this.#leads_ms ?? now_ms) : undefined;
    if (this.#leads_ms === undefined || primary === undefined || primary.node === self) return;
    // This node may have become the leader because the primary has just failed or is changing its address.
    if (now_ms - primary.idle_ms < this.#leads_ms + TRANSFER_MS) return;
    if (now_ms - this.#transferred_ms < TRANSFER_MS) return;
    this.#transferred_ms = now_ms;
    void this.#peers.handLeadTo(primary.node);
  }

  /**
   * Returns the primary if it may be waiting for the log. It may be unable to connect to this node as a client,
   * as when only one of the two has the cluster key. A leader can always reach its own log.
   */
  #stalled(epochs: Epochs): ReplicationMember | undefined {
    if (this.#copying(epochs) !== undefined) return undefined;
    return this.#reachable().find(
      ({ node, health }) => node === epochs.node && (health === 'starting' || health === 'paused'),
    );
  }

  #notePrimary({ node, address, runs, modes }: ReplicationMember): void {
    if (modes !== undefined) this.modes = modes.split(',').map((mode) => Number.parseInt(mode, 8));
    const text = `the primary is ${formatAddress(address)} (epoch ${runs}); this node is a replica`;
    if (text !== this.#primary && node !== this.#peers.self) this.#log('info', 'keep-follows', text);
    this.#primary = text;
  }
}

/** Returns the number of databases in a list of digests. */
function countIn(digests: string): number {
  return digests.split(',').length;
}

/** Returns the members that have the initial databases, or the reason to wait. */
function databaseSources(voters: readonly ReplicationMember[]): readonly ReplicationMember[] | string {
  const odd = voters.find(({ file }) => countIn(file) !== countIn(voters[0]?.file ?? ''));
  if (odd !== undefined) {
    const [one, other] = [voters[0] ?? odd, odd].map(
      ({ address, file }) => `${countIn(file)} on ${formatAddress(address)}`,
    );
    return `the number of --keep flags differs: ${one}, and ${other}. Use the same flags on all nodes`;
  }
  const owners = voters.filter(({ file }) => /[^,]/.test(file));
  const other = owners.find(({ file }) => file !== owners[0]?.file);
  if (owners[0] !== undefined && other !== undefined) {
    const names = [owners[0], other].map(({ address }) => formatAddress(address)).join(' and ');
    return `${names} have different databases at the --keep path. Move one of them away`;
  }
  return owners.length > 0 ? owners : voters;
}
