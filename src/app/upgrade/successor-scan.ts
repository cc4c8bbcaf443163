/**
 * Lets a leader learn which version each follower would run, before it transfers leadership (spec.md,
 * "Closing a version").
 *
 * With leader-only placement, a follower reports the version that it found at its last scan. If the files
 * have been replaced since, it would start another version, and the active one would be gone. The leader
 * therefore sends a random number in its greetings. Each follower scans its files, and then echoes the number
 * together with its current version.
 */
import { ConditionWaiter } from '../../common/condition-waiter.js';
import type { PeerState } from '../../cluster/members/peer-state.js';
import type { Peers } from '../../cluster/members/peers.js';
import type { AgentState } from '../../core/state/state.js';
import type { After } from '../../common/platform.js';
import type { Application } from '../runtime/application.js';
import type { Voter } from './state.js';

/** How long a transfer waits for the scans. */
const SCAN_MS = 1_500;

export interface SuccessorScanOptions {
  readonly state: AgentState;
  readonly application: Pick<Application, 'is_everywhere' | 'scanFiles'>;
  readonly peers: Pick<Peers, 'peerState' | 'greetAll'>;
  readonly randomHex: (bytes: number) => string;
  readonly after: After;
}

/** The greeting fields of the exchange. Zero stands for no request. */
export interface ScanReport {
  readonly scan: number;
  readonly scanned: number;
  readonly is_replaced: boolean;
}

export class SuccessorScan {
  readonly #options: SuccessorScanOptions;
  readonly #waiter: ConditionWaiter;
  #report: ScanReport = { scan: 0, scanned: 0, is_replaced: false };
  /** The last request for which a scan has begun. */
  #begun = 0;
  #waiting: Promise<unknown> | undefined;

  constructor(options: SuccessorScanOptions) {
    this.#options = options;
    this.#waiter = new ConditionWaiter(options.after);
  }

  get report(): ScanReport {
    return this.#report;
  }

  /** Asks the idle followers to scan their files. */
  request(): void {
    const { application, peers, randomHex } = this.#options;
    if (application.is_everywhere) return;
    this.#report = { ...this.#report, scan: 1 + Number.parseInt(randomHex(4), 16) };
    peers.greetAll();
  }

  /** Requests the scans, and resolves when all have been reported or on timeout. Undefined if none is needed. */
  complete(): Promise<unknown> | undefined {
    const { state, application, peers } = this.#options;
    if (application.is_everywhere || state.learner.active_version === undefined) return undefined;
    const isOver = (): boolean =>
      state.learner.membership.voters.every((voter) => {
        const peer = peers.peerState(voter);
        return voter === state.config.self || !peer.is_present || this.filesOf(peer) !== 'unchecked';
      });
    if (this.#waiting === undefined) this.request();
    this.#waiting ??= this.#waiter.waitFor(isOver, SCAN_MS).finally(() => (this.#waiting = undefined));
    return this.#waiting;
  }

  /** A member that takes no part in a close does not scan, so its last report has to suffice. */
  filesOf({ close }: PeerState): Voter['files'] {
    if (this.#options.application.is_everywhere || close === undefined) return 'checked';
    if (close.scanned !== this.#report.scan) return 'unchecked';
    return close.is_replaced ? 'replaced' : 'checked';
  }

  /** Call after each greeting. */
  onGreeting({ close }: PeerState, is_leader: boolean): void {
    this.#waiter.poll();
    const scan = close?.scan ?? 0;
    if (is_leader && scan !== 0 && scan !== this.#begun) void this.#scan(scan);
  }

  async #scan(scanned: number): Promise<void> {
    const { application, peers } = this.#options;
    this.#begun = scanned;
    const is_replaced = await application.scanFiles();
    if (this.#begun !== scanned) return;
    this.#report = { ...this.#report, scanned, is_replaced };
    peers.greetAll();
  }

  /** Call when the leader changes. A request is valid only for one transfer. */
  withdraw(): void {
    this.#report = { ...this.#report, scan: 0 };
  }

  stop(): void {
    this.#waiter.stop();
  }
}
