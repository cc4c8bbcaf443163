import type { Address } from '../../../src/core/types/address.js';
import { decreeOfConfiguration, FORMAT, type Configuration } from '../../../src/core/types/configuration.js';
import type { Decree } from '../../../src/core/types/decree.js';
import type { MemberId } from '../../../src/core/types/ids.js';
import { applyToHashes, copyWindows, type HashWindow } from '../../../src/core/types/log-hashes.js';
import { changeMembers, type Member, type Membership } from '../../../src/core/types/membership.js';
import type { LocalSnapshot } from '../../../src/server/backup/protocol.js';
import type { Contents, Write } from './data-directory.js';
import type { Node } from './node.js';
import type { WallClock } from './scheduler.js';

export interface Machine {
  readonly name: string;
  readonly address: Address;
  readonly data_dir: string;
  readonly clock: WallClock;
}

/** A member's machine and the state that survives a restart of its node. */
export interface Replica extends Pick<Contents, 'identity' | 'first'> {
  readonly id: MemberId;
  readonly machine: Machine;
  first: Contents['first'];
  readonly snapshots: LocalSnapshot[];
  node?: Node;
}

/**
 * `restored` continues the latest state, and `rewound` a state that the operator selected. `unrelated` lacks
 * writes of the backup without such a decision: it is new, or its disk was rolled back.
 */
export type Origin = 'first' | 'restored' | 'rewound' | 'unrelated';

/** Stands in for consensus: the leader's entries are chosen at once, and the other nodes copy them. */
export class Cluster {
  readonly log: Decree[];
  readonly writes: Write[];
  readonly attachments: Map<string, Buffer>;
  /** The number of writes with which the cluster started. */
  readonly inherited: number;
  membership: Membership;
  configuration: Configuration | undefined;
  has_key: boolean;
  replicas: Replica[] = [];
  leader: Node | undefined;
  /** The highest entry that any node has reported as uploaded. */
  uploaded = 0;
  readonly #log_hashes: HashWindow[];
  /** The first entry that `#log_hashes` does not reflect. */
  #hashed: number;

  constructor(
    readonly name: string,
    readonly origin: Origin,
    contents: Pick<
      Contents,
      'log' | 'log_hashes' | 'attachments' | 'writes' | 'membership' | 'configuration' | 'has_key'
    >,
  ) {
    this.log = contents.log.slice();
    this.#log_hashes = copyWindows(contents.log_hashes);
    this.#hashed = this.log.length;
    this.writes = [...contents.writes];
    this.attachments = new Map(contents.attachments);
    this.inherited = this.writes.length;
    ({ membership: this.membership, configuration: this.configuration, has_key: this.has_key } = contents);
  }

  get nodes(): Node[] {
    return this.replicas.flatMap(({ node }) => (node?.is_running ? [node] : []));
  }

  /** Those at the end of the log. */
  get log_hashes(): HashWindow[] {
    for (; this.#hashed < this.log.length; this.#hashed++) {
      applyToHashes(this.#log_hashes, this.#hashed, this.log[this.#hashed]!);
    }
    return copyWindows(this.#log_hashes);
  }

  get format(): number {
    return this.configuration?.format ?? FORMAT;
  }

  get has_quorum(): boolean {
    return 2 * this.nodes.filter(({ is_isolated }) => !is_isolated).length > this.membership.voters.length;
  }

  /** The number of writes that have been reported as uploaded. */
  get acknowledged(): number {
    return this.writes.filter(({ entry }) => entry < this.uploaded).length;
  }

  raiseFormat(format: number): void {
    this.configuration = { ...this.configuration!, format };
    this.configure();
  }

  /** Logs a configuration entry, which changes the members if they are given. */
  configure(members?: readonly Member[]): void {
    const { membership } = this;
    const list = members && { members, next: Math.max(membership.next, ...members.map(({ id }) => id + 1)) };
    const no = membership.no + 1;
    this.configuration ??= { cluster: this.name.padStart(32, '0'), format: FORMAT };
    this.log.push(decreeOfConfiguration({ ...this.configuration, no, ...(list && { list }) }));
    this.membership = list === undefined ? { ...membership, no } : changeMembers(membership, list)!;
  }
}
