/**
 * Executes the steps that `nextAction` chooses. It reaches the machines only through `ManagedCluster`, so a model can
 * take their place.
 *
 * Before the restart that makes a new version of an application active, it shows how that version's responses
 * compare. If they differ, the nodes block that version, and it ends unless the operator accepts them.
 *
 * If a node does not become ready, its machine gets its earlier files back, and the restart ends. If the program
 * does not start on the restarted nodes, they all do. A machine whose files were edited meanwhile is left as it is.
 */
import { paragraph } from '../../terminal/columns.js';
import { CommandFailure } from '../../terminal/failure.js';
import type { DependentStates } from './dependents.js';
import {
  nextAction,
  standbysBeforeCutover,
  type ClusterState,
  type NodeState,
  type Redundancy,
} from './rolling-plan.js';
import { editedFiles, recordOf, reversalOf, type FileChange, type Texts } from './update-record.js';
import { waitWhile, type Runtime } from './waiting.js';

/** A node that crashes soon after its start, as in its first replay, must not count as ready. */
const CONFIRMATION_MS = 3_000;

export interface NodeUpdate {
  readonly files: readonly FileChange[];
  /** A command to run while the node is stopped. */
  readonly while_stopped?: string;
}

export interface Health {
  /** Why the node is not ready; undefined if it is. */
  readonly obstacle: string | undefined;
  /** Why it will not become ready, if that is certain. */
  readonly failure: string | undefined;
}

export interface ManagedNode {
  readonly host: string;
  readonly unit: string;
  readonly record_path: string;
  /** Resolves to undefined if the file does not exist. */
  read(path: string): Promise<string | undefined>;
  /** Writes the record, unless it is empty, and the files, and restarts the node. An interruption does not end it. */
  restart(update: NodeUpdate, record: readonly FileChange[]): Promise<void>;
  deleteRecord(): Promise<void>;
  health(): Promise<Health>;
  /** The units that were running before a restart, and that systemd has stopped with the node. */
  dependents(): Promise<DependentStates>;
  /** Resolves to the error, if any. */
  moveProgram(): Promise<string | undefined>;
  /** Resolves to the last lines of the node's log. */
  log(): Promise<string>;
}

export interface ManagedCluster {
  readonly nodes: readonly ManagedNode[];
  readonly redundancy: Redundancy;
  observe(): Promise<ClusterState>;
  /** Asks the operator about a version whose responses differ. Resolves to whether it is accepted now. */
  acceptDifferences(version: string): Promise<boolean>;
}

interface Turn {
  readonly node: ManagedNode;
  readonly is_primary: boolean;
  /** The result of `standbysBeforeCutover`. */
  readonly standbys: readonly NodeState[];
}

export type Updates = ReadonlyMap<ManagedNode, NodeUpdate>;

/** Adds a restart for each node whose update was interrupted, although its files may be complete. */
export async function withUnfinished(nodes: readonly ManagedNode[], updates: Updates): Promise<Updates> {
  const all = new Map(updates);
  for (const node of nodes) {
    if (!all.has(node) && (await node.read(node.record_path)) !== undefined) all.set(node, { files: [] });
  }
  return all;
}

async function readRecord(node: ManagedNode): Promise<FileChange[]> {
  const text = (await node.read(node.record_path)) ?? '[]';
  try {
    return [...(JSON.parse(text) as FileChange[])];
  } catch {
    throw new CommandFailure(
      `${node.host}: ${node.record_path} is not the record of an update. Move it away, and repeat this command`,
    );
  }
}

async function readTexts(node: ManagedNode, changes: readonly FileChange[]): Promise<Texts> {
  const texts = new Map<string, string | undefined>();
  for (const { path } of changes) texts.set(path, await node.read(path));
  return texts;
}

function hostsOf(nodes: Iterable<ManagedNode>): string {
  return [...nodes].map(({ host }) => host).join(', ');
}

function differingVersion(nodes: readonly NodeState[]): string | undefined {
  return nodes.find(({ standby }) => standby?.has_differences)?.standby?.version;
}

function acceptAdvice(version: string): string {
  return `If that is intended, run "paxosd accept-version ${version}" on a member`;
}

export class RollingRestart {
  /** The nodes that have become ready with changed files, each with the record of those. */
  readonly #changed = new Map<ManagedNode, readonly FileChange[]>();
  #has_accepted_differences = false;

  constructor(
    private readonly cluster: ManagedCluster,
    private readonly timeout_ms: number,
    private readonly runtime: Runtime,
  ) {}

  async run(updates: Updates): Promise<void> {
    const pending = new Map(updates);
    const moved_from = new Set<ManagedNode>();
    while (pending.size > 0) {
      const { node, is_primary, standbys } = await this.#awaitTurn([...pending.keys()]);
      // The answer may take minutes, so the cluster is observed again.
      if (await this.#reviewCutover(node, standbys)) continue;
      if (is_primary) {
        const has_files = [...updates.values()].some(({ files }) => files.length > 0);
        await this.#switchOver(node, moved_from.has(node), has_files);
        moved_from.add(node);
      } else {
        await this.#restart(node, pending.get(node) ?? { files: [] });
        pending.delete(node);
      }
    }
    const obstacle = await this.#waitWhile(() => this.#whyDegraded());
    if (obstacle !== undefined) {
      throw new CommandFailure(`all nodes were restarted, but the cluster has not recovered. ${obstacle}`);
    }
  }

  #waitWhile(whyWaiting: () => Promise<string | undefined>): Promise<string | undefined> {
    return waitWhile(whyWaiting, this.timeout_ms, this.runtime);
  }

  async #whyDegraded(): Promise<string | undefined> {
    const { nodes } = await this.cluster.observe();
    const unready = nodes.find(({ obstacle }) => obstacle !== undefined);
    if (unready !== undefined) return `${unready.host}: ${unready.obstacle}`;
    const version = differingVersion(nodes);
    return version && `The responses of version ${version} differ. ${acceptAdvice(version)}`;
  }

  async #awaitTurn(pending: readonly ManagedNode[]): Promise<Turn> {
    const hosts = new Set(pending.map(({ host }) => host));
    let turn: Turn | undefined;
    const reason = await this.#waitWhile(async () => {
      const state = await this.cluster.observe();
      const action = nextAction(state, hosts, this.cluster.redundancy);
      if (action.kind === 'wait') return action.reason;
      const node = pending.find(({ host }) => action.kind !== 'done' && host === action.host);
      const is_primary = action.kind === 'switch-over';
      turn = node && { node, is_primary, standbys: standbysBeforeCutover(state, node.host) };
      return undefined;
    });
    if (turn !== undefined) return turn;
    throw new CommandFailure(`the rolling restart has stopped before ${hostsOf(pending)}. ${reason}`);
  }

  /** Prints the comparisons of the `standbys`. Resolves to whether that has needed a decision. */
  async #reviewCutover(node: ManagedNode, standbys: readonly NodeState[]): Promise<boolean> {
    if (this.#has_accepted_differences) return false;
    for (const { host, standby } of standbys) {
      const lines = `${host}: version ${standby?.version} ${standby?.comparison}`.split('\n');
      this.runtime.print(lines.map((line) => paragraph(line)).join(''));
    }
    const version = differingVersion(standbys);
    if (version === undefined) return false;
    this.runtime.print(
      paragraph(
        `The responses differ, and the restart of ${node.host} makes that version active. If you do not expect ` +
          "this, its load may misread the active version's snapshot, and the cutover would lose data.",
      ),
    );
    this.#has_accepted_differences = await this.cluster.acceptDifferences(version);
    if (this.#has_accepted_differences) return true;
    throw new CommandFailure(
      'the rolling restart has stopped before the cutover, because the responses of the new version differ. ' +
        acceptAdvice(version),
    );
  }

  /**
   * If the program `has_returned` after one switchover, it does not stay up on the restarted nodes. Only a command
   * that `has_files` can revert its change.
   */
  async #switchOver(node: ManagedNode, has_returned: boolean, has_files: boolean): Promise<void> {
    if (!has_returned) this.runtime.print(`${node.host}: moving the program\n`);
    const cause = has_returned ? 'it has returned to this node' : await node.moveProgram();
    if (cause === undefined) return;
    const outcome = has_files || this.#changed.size > 0 ? await this.#revertAll(cause) : '';
    throw new CommandFailure(
      `cannot move the program from ${node.host} to a restarted node: ${cause}\n${paragraph(outcome)}`.trimEnd(),
    );
  }

  /** Resolves to a description of the outcome. */
  async #revertAll(cause: string): Promise<string> {
    const reversals = new Map<ManagedNode, NodeUpdate>();
    const sentences: string[] = [];
    for (const [node, record] of this.#changed) {
      const texts = await readTexts(node, record);
      const edited = editedFiles(record, texts).join(', ');
      if (edited === '') reversals.set(node, { files: reversalOf(record, texts) });
      else sentences.push(`${node.host} keeps the change, because ${edited} was edited meanwhile.`);
    }
    if (reversals.size > 0) {
      this.runtime.print(
        paragraph(`The switchover has failed: ${cause}. Restoring the earlier configuration.`),
      );
      await new RollingRestart(this.cluster, this.timeout_ms, this.runtime).run(reversals);
      sentences.push(`The earlier configuration was restored on ${hostsOf(reversals.keys())}.`);
    }
    if (reversals.size < this.cluster.nodes.length - 1) {
      sentences.push(
        'A machine that keeps a change, also one of an earlier command, may be unable to run the program. ' +
          'If "paxosd status" reports that, set the earlier values again.',
      );
    }
    return sentences.join(' ');
  }

  async #restart(node: ManagedNode, update: NodeUpdate): Promise<void> {
    this.runtime.print(`${node.host}: restarting ${node.unit}\n`);
    const unfinished = await readRecord(node);
    const texts = await readTexts(node, [...unfinished, ...update.files]);
    const [edited] = editedFiles(update.files, texts);
    if (edited !== undefined) {
      throw new CommandFailure(`${node.host}: ${edited} was edited meanwhile`);
    }
    const record = recordOf(update.files, unfinished, texts);
    await node.restart(update, record);
    const obstacle = await this.#awaitNode(node);
    if (obstacle !== undefined) throw await this.#failureOf(node, obstacle, record);
    await node.deleteRecord();
    if (record.length > 0) this.#changed.set(node, record);
    await this.#awaitDependents(node);
    this.runtime.print(`${node.host}: ready\n`);
  }

  /** A unit that stays down, such as a front end, must not be taken down on the other machines too. */
  async #awaitDependents(node: ManagedNode): Promise<void> {
    let missing: readonly string[] = [];
    await this.#waitWhile(async () => {
      const { starting, stopped } = await node.dependents();
      missing = stopped.length > 0 ? stopped : starting;
      return stopped.length === 0 && starting.length > 0 ? `${starting.join(', ')} must start.` : undefined;
    });
    if (missing.length === 0) return;
    throw new CommandFailure(
      `${node.host}: these units have stopped with the node, and do not run again: ${missing.join(', ')}. ` +
        'See "systemctl status" for each. No further node was restarted',
    );
  }

  /** Resolves to undefined once the node has stayed ready, and otherwise to the obstacle. */
  async #awaitNode(node: ManagedNode): Promise<string | undefined> {
    const { now_ms } = this.runtime;
    let failure: string | undefined;
    let unready_at_ms = now_ms();
    const obstacle = await this.#waitWhile(async () => {
      const health = await node.health();
      failure = health.failure;
      if (failure !== undefined) return undefined;
      if (health.obstacle !== undefined) unready_at_ms = now_ms();
      const is_confirmed = now_ms() - unready_at_ms >= CONFIRMATION_MS;
      return health.obstacle ?? (is_confirmed ? undefined : 'The node has only just become ready.');
    });
    return failure ?? obstacle;
  }

  async #failureOf(
    node: ManagedNode,
    obstacle: string,
    record: readonly FileChange[],
  ): Promise<CommandFailure> {
    const log = (await node.log()).split('\n').map((line) => paragraph(line, '  '));
    const outcome = [
      ...(record.length === 0 ? [] : [await this.#restore(node, record)]),
      'No further node was restarted.',
    ];
    return new CommandFailure(
      `the node on ${node.host} has not become ready.\n${paragraph(obstacle, '- ')}` +
        `The end of "journalctl -u ${node.unit}":\n${log.join('')}${paragraph(outcome.join(' ')).trimEnd()}`,
    );
  }

  /** The files depend on each other, so it restores all or none. Resolves to a description of the outcome. */
  async #restore(node: ManagedNode, record: readonly FileChange[]): Promise<string> {
    const texts = await readTexts(node, record);
    const edited = editedFiles(record, texts).join(', ');
    if (edited !== '') {
      return `${node.host} was not restored, because ${edited} was edited meanwhile. ${node.record_path} has the earlier text.`;
    }
    this.runtime.print(`${node.host}: restoring the earlier configuration\n`);
    await node.restart({ files: reversalOf(record, texts) }, record);
    const remaining = await this.#awaitNode(node);
    await node.deleteRecord();
    const state =
      remaining === undefined ? 'and its node is ready.' : `but that has not helped. ${remaining}`;
    return `${node.host} has its earlier configuration again, ${state}`;
  }
}
