import { NO_ROUND, type AgentIndex, type Position } from '../../../../src/core/types/ids.js';
import type { JournalRecord } from '../../../../src/core/types/record.js';
import type { AgentState } from '../../../../src/core/state/state.js';
import { compactedKey } from './compaction.js';
import { blocked_by, type Outstanding } from './item-sets.js';
import { decreeKey } from './items.js';
import { stateKey } from './project.js';

/**
 * One agent with its disk. Its sent messages are stored separately, since they never affect its behaviour.
 */
export interface Core {
  readonly self: AgentIndex;
  readonly live: AgentState;
  /** The state that recovery would produce; undefined if no crash remains. */
  readonly disk: AgentState | undefined;
  /** Records that are not durable yet, in order. */
  readonly pending: readonly JournalRecord[];
  /** Messages that wait for a record to be durable. */
  readonly held: readonly Held[];
  /** The agent keeps running, but nothing that it writes becomes durable before it crashes. */
  readonly doomed: boolean;
}

export interface Held {
  readonly after: Position;
  readonly item: number;
}

const DOOMED = 1;
const LEADS = 2;
const PROBES = 4;

/** Interns cores as small integers. */
export class CoreTable {
  readonly #cores: Core[] = [];
  #outstanding = new Int32Array(1024);
  #claims = new Int32Array(1024);
  #flags = new Uint8Array(1024);
  readonly #ids = new Map<string, number>();
  /** Agent states by key, so that equal ones are stored once. */
  readonly #states = new Map<string, { id: number; state: AgentState }>();
  readonly #claim_ids = new Map<string, number>();

  /** `reads` is the number of reads that a leader admits, including those of followers. */
  constructor(private readonly reads = 0) {}

  get size(): number {
    return this.#cores.length;
  }

  get states(): number {
    return this.#states.size;
  }

  get(id: number): Core {
    const core = this.#cores[id];
    if (core === undefined) throw new RangeError(`there is no core ${id}`);
    return core;
  }

  /* Properties needed at every step, cached so that the core itself need not be read. */

  outstanding(id: number): Outstanding {
    return this.#outstanding[id] as Outstanding;
  }

  /** Identifies the values that the core treats as chosen. Equal numbers mean equal claims. */
  claims(id: number): number {
    return this.#claims[id] as number;
  }

  isDoomed(id: number): boolean {
    return ((this.#flags[id] as number) & DOOMED) !== 0;
  }

  /** Whether it may still read the response to a leadership check. */
  probes(id: number): boolean {
    return ((this.#flags[id] as number) & PROBES) !== 0;
  }

  leads(id: number): boolean {
    return ((this.#flags[id] as number) & LEADS) !== 0;
  }

  id(core: Core): number {
    const live = this.#state(core.live);
    const disk = core.disk && this.#state(core.disk);
    const key = [
      core.self,
      live.id,
      disk?.id ?? '',
      core.doomed ? 'd' : '',
      core.pending.map(recordKey).join(';'),
      core.held
        .map(({ after, item }) => `${item}:${after}`)
        .sort()
        .join(';'),
    ].join('|');
    const known = this.#ids.get(key);
    if (known !== undefined) return known;
    const id = this.#cores.length;
    this.#cores.push({ ...core, live: live.state, disk: disk?.state });
    this.#note(id, core);
    this.#ids.set(key, id);
    return id;
  }

  #note(id: number, core: Core): void {
    if (id === this.#flags.length) {
      const [outstanding, claims, flags] = [this.#outstanding, this.#claims, this.#flags];
      this.#outstanding = new Int32Array(id * 2);
      this.#claims = new Int32Array(id * 2);
      this.#flags = new Uint8Array(id * 2);
      this.#outstanding.set(outstanding);
      this.#claims.set(claims);
      this.#flags.set(flags);
    }
    const { candidate, term } = core.live.proposer;
    const probes = term !== undefined && this.#mayProbe(core.live);
    this.#outstanding[id] = blocked_by(candidate?.round ?? NO_ROUND, term?.round ?? NO_ROUND, probes);
    this.#claims[id] = this.#claimsOf(core.live);
    this.#flags[id] = (core.doomed ? DOOMED : 0) | (term === undefined ? 0 : LEADS) | (probes ? PROBES : 0);
  }

  #state(state: AgentState): { id: number; state: AgentState } {
    const key = `${state.config.self}|${stateKey(state)}`;
    let known = this.#states.get(key);
    if (known === undefined) {
      known = { id: this.#states.size, state };
      this.#states.set(key, known);
    }
    return known;
  }

  #mayProbe({ clients }: AgentState): boolean {
    const { check, tickets } = clients.reads;
    return check !== undefined || tickets < this.reads;
  }

  #claimsOf({ learner }: AgentState): number {
    const key = [...learner.chosen]
      .map(([entry, decree]) => `${entry}=${decreeKey(decree)}`)
      .sort()
      .join()
      .concat(compactedKey(learner));
    const known = this.#claim_ids.get(key);
    if (known !== undefined) return known;
    this.#claim_ids.set(key, this.#claim_ids.size);
    return this.#claim_ids.size - 1;
  }
}

function recordKey(record: JournalRecord): string {
  switch (record.verdict) {
    case 'used':
      return `u${record.round}`;
    case 'promised':
      return `p${record.round}/${record.owner}/${record.generation ?? 0}`;
    case 'accepted':
      return `a${record.entry}/${record.round}/${record.owner}/${decreeKey(record.decree)}`;
    case 'learnt':
      return `l${record.entry}/${decreeKey(record.decree)}`;
    case 'committed':
      return `c${record.committed}`;
  }
}
