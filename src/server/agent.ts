/**
 * The lifecycle of a node, and the public class that embeds one in a process.
 *
 *     new ── start ──► starting ──► running ── stop, Done, removal or a fatal error ──► over
 *
 * `start` recovers the data directory (`recovery.ts`), and then opens and begins a `Node`. `node.ts` lists
 * the steps of a shutdown.
 *
 * Invariants:
 *
 * - An agent starts once. Whatever ends it, and however many causes coincide, there is one shutdown
 *   (`#stopping`), which emits either `stopped` or `failed`. A start that fails rejects instead.
 * - Cleanup waits until the startup has finished, so it covers every resource that was opened.
 * - A fatal error halts the node synchronously, before any cleanup.
 */
import { EventEmitter } from 'node:events';
import { formatAddress, type Address } from '../core/types/address.js';
import type { Log } from '../common/logging.js';
import type { ReplicationPeers } from '../cluster/program/node/replication-peers.js';
import type { RemovedError } from '../cluster/members/commands.js';
import type { StopRequest } from './leave.js';
import { Node } from './node.js';
import type { AgentOptions } from '../options/options.js';
import { CleanupStack } from '../common/cleanup-stack.js';
import { recover, type StatusSource } from './recovery.js';
import type { AgentStatus, CatchUpStatus } from './monitoring/status.js';

/** Events emitted by an `Agent`. */
export interface AgentEvents {
  /** The leader changed. It may be this agent; undefined if no leader is known. */
  leader: [leader: string | undefined];
  /** The commit index advanced: this agent knows that every entry below `committed` is chosen. */
  committed: [committed: number];
  /** The agent stopped after `stop` or a Done message. */
  stopped: [];
  /**
   * The agent stopped because of a disk failure, an internal error or its removal from the cluster, or its
   * last upload to the backup failed. It sends nothing after the failure.
   */
  failed: [error: Error];
}

const silent: Log = () => undefined;

/**
 * One member of a cluster: a Paxos agent on UDP, a TCP server for clients and log readers, a journal and the
 * application (spec.md, "Roles"). Create it with `createAgent`, then call `start`.
 */
export class Agent extends EventEmitter<AgentEvents> {
  readonly #options: AgentOptions;
  readonly #log: Log;
  readonly #cleanup: CleanupStack;
  /** Set as soon as the node's identity has been read from the data directory. */
  #described: StatusSource | undefined;
  /** Set when recovery is complete. */
  #node: Node | undefined;
  #opening: Promise<Node> | undefined;
  #stopping: Promise<void> | undefined;
  #leaving: Promise<void> | undefined;
  #is_removed = false;
  #phase: 'new' | 'starting' | 'running' | 'over' = 'new';

  constructor(options: AgentOptions) {
    super();
    this.#options = options;
    this.#log = options.log ?? silent;
    this.#cleanup = new CleanupStack(this.#log);
  }

  /** The address on which the agent listens, for both UDP and TCP. Available after `start`. */
  get address(): Address {
    return this.#description.address;
  }

  /** The agent's state, as served at `/status`. */
  get status(): AgentStatus {
    return this.#description.status;
  }

  /** A part of `status` that is cheap enough to poll. */
  get catch_up(): CatchUpStatus {
    return this.#node?.catch_up ?? this.status;
  }

  /** The state that members exchange about a managed program (`--keep`); undefined before `start`. */
  get keepers(): ReplicationPeers | undefined {
    return this.#node?.replication;
  }

  get #description(): StatusSource {
    if (this.#described === undefined) throw new Error('the agent has not been started');
    return this.#described;
  }

  /**
   * Recovers the journal, binds the ports and joins the cluster. On failure, releases all resources and
   * rejects with a JournalError, ListenError or OptionError that names the cause and the remedy.
   */
  async start(): Promise<void> {
    if (this.#phase !== 'new') throw new Error('an agent can be started only once; create a new one');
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
      throw new Error('the agent stopped during startup');
    }
    this.#phase = 'running';
    node.begin();
    const { membership, committed } = node.learner;
    this.#log('info', 'started', `listening on ${formatAddress(this.address)} (UDP and TCP)`, {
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
      onDone: (client) => this.#onDone(client),
      onRemoved: (error) => this.#onRemoved(error),
      onFatal,
    });
    this.#described = node;
    this.#node = node;
    await node.open(this.#cleanup);
    return node;
  }

  /**
   * Shuts down gracefully: transfers leadership if this agent leads, notifies clients, stops the application,
   * flushes the journal and closes the ports.
   */
  stop(): Promise<void> {
    this.#leaving ??= this.#afterProgram(() =>
      this.#phase === 'running' ? this.#leave('stop') : this.#end(),
    );
    return this.#leaving;
  }

  /**
   * `stop` and a removal stop a managed program first, because its last commits and responses need the node.
   */
  async #afterProgram(exit: () => Promise<void>): Promise<void> {
    const stopping = this.keepers?.stopProgram();
    try {
      if (stopping !== undefined) await stopping;
    } finally {
      await exit();
    }
  }

  /**
   * Saves the flight recording to the data directory and logs its path. Call this before an abrupt exit; it
   * happens automatically when the agent fails.
   */
  record(why: string): void {
    this.#node?.record(why);
  }

  async #leave(request: StopRequest): Promise<void> {
    await this.#node?.leave(request, () => this.#hasEnded());
    await this.#end();
  }

  #end(): Promise<void> {
    this.#stopping ??= this.#stop().then(() => {
      const error = this.#node?.backup_error;
      if (error === undefined) this.emit('stopped');
      else this.emit('failed', error);
    });
    return this.#stopping;
  }

  /** A method, because TypeScript keeps the narrowed type of a field across an await. */
  #hasEnded(): boolean {
    return this.#phase === 'over';
  }

  async #stop(): Promise<void> {
    this.#phase = 'over';
    this.#node?.endChanges();
    await this.#opened();
    this.#node?.failOpenRequests();
    await this.#cleanup.all();
    this.#log('info', 'stopped', 'node stopped');
  }

  /** Resolves when startup has finished acquiring resources, so that cleanup covers all of them. */
  async #opened(): Promise<void> {
    await this.#opening?.catch(() => undefined);
  }

  #onDone(client: string): void {
    this.#log('warn', 'done', `received Done from ${client}; stopping`);
    // A node with a managed program or without an application has nothing to save first.
    if (this.#phase === 'running' && this.#node?.closes === true) this.#leaving ??= this.#leave('done');
    else void this.#end();
  }

  /** Stops a node that was removed from the cluster. */
  #onRemoved(error: RemovedError): void {
    if (this.#is_removed) return;
    this.#is_removed = true;
    this.#log('warn', 'removed', error.message);
    void this.#afterProgram(
      () => (this.#stopping ??= this.#stop().then(() => void this.emit('failed', error))),
    );
  }

  /**
   * Stops after a disk failure or an internal error. No message, vote or response may be sent from here on.
   */
  #fail(error: Error): void {
    if (this.#phase === 'over') return;
    this.#phase = 'over';
    this.#node?.halt();
    this.#log('error', 'failed', `stopping after a fatal error: ${error.message}`);
    this.#stopping ??= this.#opened()
      .then(() => this.#cleanup.all())
      .finally(() => this.emit('failed', error));
  }
}

/** Creates an `Agent` for an initialised data directory. */
export function createAgent(options: AgentOptions): Agent {
  return new Agent(options);
}
