import { createHash } from 'node:crypto';
import { readLimitedFile } from '../../common/limited-file.js';
import { knownLeader } from '../../core/liveness/election.js';
import type { AgentState } from '../../core/state/state.js';
import { idOfAgent, type AgentIndex } from '../../core/types/ids.js';
import { indexOf, memberAt } from '../../core/types/membership.js';
import type { Greeting } from '../../core/types/message.js';
import type { AgentOptions } from '../../options/options.js';
import { MAX_KEY_FILE_BYTES, secretInKeyFile } from './key-file.js';
import type { BackupProblem } from './status.js';

/** The backup flags on which all members must agree, because any of them may lead. */
export type SharedSettings = Pick<NonNullable<Greeting['backup']>, 'target' | 'key' | 'retain_s' | 'sync'>;

const SAME_FLAGS = 'Start all nodes with the same backup flags.';

export const UNREADABLE_ADVICE =
  'The backup stops if that node becomes the leader. Check its credentials, or mount the same directory on every node.';

const digest = (text: string): string => createHash('sha256').update(text).digest('hex').slice(0, 8);

/** Compares this node's backup flags with those in the greetings of the other members. */
export class MemberSettings {
  #own: SharedSettings;
  /** Undefined for a member without a backup. */
  readonly #peers = new Map<AgentIndex, Greeting['backup']>();
  /** The members that have sent a greeting since this node started, including witnesses. */
  readonly #greeted = new Set<AgentIndex>();

  constructor(
    private readonly state: AgentState,
    private readonly options: Pick<AgentOptions, 'backup' | 'backup_sync'>,
  ) {
    const { url = '', retain_ms = Infinity } = options.backup ?? {};
    const retain_s = retain_ms === Infinity ? 0 : Math.ceil(retain_ms / 1000);
    this.#own = {
      target: digest(url),
      key: '',
      retain_s,
      sync: options.backup !== undefined && options.backup_sync !== false,
    };
  }

  get own(): SharedSettings {
    return this.#own;
  }

  /** Reads the key. If that fails, the uploader reports the cause. */
  async open(): Promise<void> {
    const { key_file } = this.options.backup ?? {};
    if (key_file === undefined) return;
    const secret = await readLimitedFile(key_file, MAX_KEY_FILE_BYTES)
      .then((bytes) => secretInKeyFile(bytes, key_file))
      .catch(() => '');
    this.#own = { ...this.#own, key: digest(`paxosd-backup-key ${secret}`) };
  }

  greeted(from: AgentIndex, { backup, witness }: Pick<Greeting, 'backup' | 'witness'>): void {
    this.#greeted.add(from);
    // A witness never leads, so it needs no backup settings.
    if (witness === true) this.#peers.delete(from);
    else this.#peers.set(from, backup);
  }

  /** The settings of a member; undefined if it has no backup, or has not reported them. */
  of(member: AgentIndex): SharedSettings | undefined {
    return member === this.state.config.self ? this.#own : this.#peers.get(member);
  }

  /** Whether another member reports that it cannot use the store. */
  hasError(member: AgentIndex): boolean {
    return (this.#peers.get(member)?.error ?? '') !== '';
  }

  /** Whether another member may be able to upload the log from `entry`. One that has not greeted yet may. */
  mayHaveLogFrom(entry: number): boolean {
    const { learner, config } = this.state;
    return learner.membership.members.some((member) => {
      const peer = indexOf(member);
      if (peer === config.self || member.role === 'gone') return false;
      if (!this.#greeted.has(peer)) return true;
      const { target, log_from = 0 } = this.#peers.get(peer) ?? {};
      return target === this.#own.target && log_from > 0 && log_from - 1 <= entry;
    });
  }

  /** The highest entry that another member reports as uploaded to this node's store. */
  get uploaded(): number {
    const ends = this.#members.map(([, theirs]) =>
      theirs?.target === this.#own.target ? theirs.uploaded : 0,
    );
    return Math.max(0, ...ends);
  }

  /**
   * The longest retention of any member, so that a node with a forgotten flag deletes no history. It is
   * unlimited while that of a voter, or of the demoted member of a pair, is unknown.
   */
  get retain_ms(): number {
    const { learner, config } = this.state;
    const isKnown = (voter: AgentIndex): boolean => voter === config.self || this.#greeted.has(voter);
    const { voters, members } = learner.membership;
    const demoted = members.filter(({ role, demoted_ms }) => role !== 'gone' && demoted_ms !== undefined);
    if (![...voters, ...demoted.map(indexOf)].every(isKnown)) return Infinity;
    const all = [this.#own, ...this.#members.map(([, theirs]) => theirs)];
    const same = all.flatMap((one) => (one?.target === this.#own.target ? [one.retain_s || Infinity] : []));
    return Math.max(...same) * 1000;
  }

  /** One problem for each member whose flags differ, or that cannot read the backup. */
  get problems(): [key: string, BackupProblem][] {
    return this.#members.flatMap(([peer, theirs]) => {
      const [text, effect] = this.#difference(theirs) ?? [];
      if (text === undefined) return this.#readProblems(peer, theirs?.error ?? '');
      const problem = { text: `Node ${idOfAgent(peer)} ${text}.`, advice: `${effect}. ${SAME_FLAGS}` };
      return [[problem.text, problem]];
    });
  }

  /** The error in the leader's greetings is that of its uploads, which `NodeBackup` reports. */
  #readProblems(peer: AgentIndex, error: string): [key: string, BackupProblem][] {
    if (error === '' || peer === knownLeader(this.state)) return [];
    const text = `Node ${idOfAgent(peer)} cannot read the backup: ${error}.`;
    return [[`unreadable-${peer}`, { text, advice: UNREADABLE_ADVICE }]];
  }

  get #members(): [AgentIndex, Greeting['backup']][] {
    const { membership } = this.state.learner;
    return [...this.#peers].filter(([peer]) => (memberAt(membership, peer)?.role ?? 'gone') !== 'gone');
  }

  #difference(theirs: SharedSettings | undefined): readonly [text: string, effect: string] | undefined {
    const own = this.#own;
    if (theirs?.target !== own.target) {
      return ['has a different --backup-to, or none', 'This backup stops while that node leads'];
    }
    if (theirs.key !== own.key) {
      return ['has a different --backup-key', 'The backup fails while a node with the wrong key leads'];
    }
    if (theirs.sync !== own.sync && this.state.learner.membership.voters.length <= 2) {
      return [
        theirs.sync
          ? 'waits for the backup, but this node has --backup-async'
          : 'does not wait for the backup',
        'While the node that does not wait runs alone, the loss of its disk can lose acknowledged writes',
      ];
    }
    if (theirs.retain_s !== own.retain_s) {
      return ['has a different --backup-retain', 'The leader applies the longest period'];
    }
    return undefined;
  }
}
