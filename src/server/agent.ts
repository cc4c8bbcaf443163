import { EventEmitter } from 'node:events';
import { formatAddress, type Address } from '../core/types/address.js';
import type { Log } from '../common/logging.js';
import type { Keepers } from './members/keepers.js';
import type { RemovedError } from './members/commands.js';
import { Node } from './node.js';
import type { AgentOptions } from './common/options.js';
import { CleanupStack } from './common/cleanup-stack.js';
import { recover, type StatusSource } from './recovery.js';
import type { AgentStatus } from './monitoring/status.js';

/** What can be watched of an agent. */
export interface AgentEvents {
  /** The leader that this agent follows, itself perhaps, has changed; undefined: none is known. */
  leader: [leader: string | undefined];
  /** Every entry below `committed` is chosen and known here. */
  committed: [committed: number];
  /** The agent has stopped, on request or because it was told Done. */
  stopped: [];
  /** The agent had to stop: its disk or the program itself is at fault. Nothing was sent after that. */
  failed: [error: Error];
}

const silent: Log = () => undefined;

/**
 * One member of a cluster: an agent on UDP, a server for clients and log readers on TCP, a journal, and the application
 * (spec.md, "Roles"). Make it with `createAgent`, then `start` it.
 */
export class Agent extends EventEmitter<AgentEvents> {
  readonly #options: AgentOptions;
  readonly #log: Log;
  readonly #cleanup: CleanupStack;
  /** Known as soon as the data directory has said which node this is. */
  #described: StatusSource | undefined;
  /** Made when all is recovered. */
  #node: Node | undefined;
  #opening: Promise<Node> | undefined;
  #stopping: Promise<void> | undefined;
  #leaving: Promise<void> | undefined;
  #phase: 'new' | 'starting' | 'running' | 'over' = 'new';

  constructor(options: AgentOptions) {
    super();
    this.#options = options;
    this.#log = options.log ?? silent;
    this.#cleanup = new CleanupStack(this.#log);
  }

  /** Where the agent listens, over UDP and TCP alike. Known once it has started. */
  get address(): Address {
    return this.#description.address;
  }

  /** The agent's state, as `/status` shows it. */
  get status(): AgentStatus {
    return this.#description.status;
  }

  /** What the members tell one another of a program that they keep; undefined before the agent has started. */
  get keepers(): Keepers | undefined {
    return this.#node?.keepers;
  }

  get #description(): StatusSource {
    if (this.#described === undefined) throw new Error('the agent has not been started');
    return this.#described;
  }

  /**
   * Recovers the journal, binds the ports and joins the cluster. Rejects, with everything released again, with a
   * JournalError, ListenError or OptionError that says what is wrong, where, and what to do.
   */
  async start(): Promise<void> {
    if (this.#phase !== 'new') throw new Error('an agent is started once; make another one');
    this.#phase = 'starting';
    const opening = this.#open();
    this.#opening = opening;
    let node: Node;
    try {
      node = await opening;
    } catch (error) {
      this.#phase = 'over';
      await this.#cleanup.all();
      throw error;
    }
    if (this.#hasEnded()) {
      await this.#stopping;
      throw new Error('the agent was stopped, or had to stop, while it started');
    }
    this.#phase = 'running';
    node.begin();
    const { membership, committed } = node.learner;
    this.#log('info', 'started', `listens on ${formatAddress(this.address)}, UDP and TCP`, {
      members: membership.members.length,
      committed,
    });
  }

  async #open(): Promise<Node> {
    const onFatal = (error: Error): void => this.#fail(error);
    const recovered = await recover({
      options: this.#options,
      log: this.#log,
      cleanup: this.#cleanup,
      onFatal,
      onIdentified: (described) => (this.#described = described),
    });
    const node = new Node(recovered, {
      onLeader: (address) => this.emit('leader', address),
      onCommitted: (committed) => this.emit('committed', committed),
      onDone: (who) => this.#onDone(who),
      onRemoved: (error) => this.#onRemoved(error),
      onFatal,
    });
    this.#described = this.#node = node;
    await node.open(this.#cleanup);
    return node;
  }

  /**
   * Stops: another node takes the lead over if this one has it, clients are told, the application is ended, the journal is
   * flushed, the ports are free again.
   */
  stop(): Promise<void> {
    this.#leaving ??= this.#phase === 'running' ? this.#leave() : this.#end();
    return this.#leaving;
  }

  /**
   * Writes what the agent has done lately into its data directory, and says in the log where: for a process that has to end at
   * once. It does so by itself when the agent fails.
   */
  record(why: string): void {
    this.#node?.record(why);
  }

  async #leave(): Promise<void> {
    await this.#node?.leave(() => this.#hasEnded());
    await this.#end();
  }

  #end(): Promise<void> {
    this.#stopping ??= this.#stop().then(() => {
      this.emit('stopped');
    });
    return this.#stopping;
  }

  /** In a method, as the compiler takes a field for unchanged across an await. */
  #hasEnded(): boolean {
    return this.#phase === 'over';
  }

  async #stop(): Promise<void> {
    this.#phase = 'over';
    this.#node?.endChanges();
    await this.#opened();
    this.#node?.failOpenRequests();
    await this.#cleanup.all();
    this.#log('info', 'stopped', 'has stopped');
  }

  /** Resolves when nothing is being opened any more, so that all of it can be released. */
  async #opened(): Promise<void> {
    await this.#opening?.catch(() => undefined);
  }

  #onDone(who: string): void {
    this.#log('warn', 'done', `${who} said Done: stops`);
    void this.#end();
  }

  /** The cluster does without this node: it would only be in the way. */
  #onRemoved(error: RemovedError): void {
    this.#log('warn', 'removed', error.message);
    this.#stopping ??= this.#stop().then(() => {
      this.emit('failed', error);
    });
  }

  /** The disk or the program is at fault: no message, vote or answer may leave any more. */
  #fail(error: Error): void {
    if (this.#phase === 'over') return;
    this.#phase = 'over';
    this.#node?.halt();
    this.#log('error', 'failed', `stops, since it can't go on safely: ${error.message}`);
    this.#stopping ??= this.#opened()
      .then(() => this.#cleanup.all())
      .finally(() => this.emit('failed', error));
  }
}

/** Makes an agent for a data directory that has been initialised; see `Agent`. */
export function createAgent(options: AgentOptions): Agent {
  return new Agent(options);
}
