/**
 * Shows the plan of a rolling restart, and executes the steps that `nextAction` chooses. Every change to a running
 * node goes through here: a setting, a backup, an upgrade, or a plain restart.
 *
 * If a node does not become ready, its machine gets its earlier files back, and the restart ends. If the program
 * does not start on the restarted nodes, they all do.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { pathsFor } from '../../derive/files.js';
import { paragraph } from '../../terminal/columns.js';
import { CommandFailure } from '../../terminal/failure.js';
import { print } from '../../terminal/print.js';
import { confirm } from '../execution.js';
import { applyUpdate, finishUpdate, isUnfinished, restoreFiles, type NodeUpdate } from './node-update.js';
import { isVoter, observe, whyFailed, whyUnready } from './observation.js';
import {
  movesProgram,
  nextAction,
  redundancyOf,
  restartOrder,
  type ClusterState,
  type Redundancy,
} from './rolling-plan.js';
import { errorIn } from './shell.js';
import {
  readConfig,
  readReadiness,
  refuseIfAny,
  valuesIn,
  whyInvalid,
  type RemoteNode,
  type Values,
} from './survey.js';

const POLL_MS = 1_000;

/** A node that crashes soon after its start, as in its first replay, must not count as ready. */
const CONFIRMATION_MS = 3_000;

/** Every restart passes through states that would be obstacles if they lasted. */
const REPORT_AFTER_MS = 10_000;

const LOG_LINES = 10;

export interface RunOptions {
  /** Execute the plan without asking. */
  readonly yes: boolean;
  /** The limit of each wait for a node or for the cluster. */
  readonly timeout_ms: number;
}

export interface Change {
  /** Completes "cannot …", as in "upgrade notes". */
  readonly operation: string;
  /** The first sentences of the plan. */
  readonly summary: string;
  /** The nodes that need the change. */
  readonly updates: ReadonlyMap<RemoteNode, NodeUpdate>;
}

/** Repeats `whyWaiting` until it returns undefined. After the timeout, resolves to its last result. */
export async function waitWhile(
  whyWaiting: () => Promise<string | undefined>,
  timeout_ms: number,
): Promise<string | undefined> {
  const began_ms = performance.now();
  let reported = { reason: '', at_ms: began_ms };
  for (;;) {
    const reason = await whyWaiting();
    const now_ms = performance.now();
    if (reason === undefined || now_ms - began_ms >= timeout_ms) return reason;
    if (reason !== reported.reason && now_ms - reported.at_ms >= REPORT_AFTER_MS) {
      print(paragraph(reason, 'Waiting: '));
      reported = { reason, at_ms: now_ms };
    }
    await pause(POLL_MS);
  }
}

export async function confirmPlan(
  summary: string,
  steps: readonly string[],
  { yes }: RunOptions,
): Promise<void> {
  print(`==> Plan <==\n${paragraph(summary)}\n${steps.map((step) => `  ${step}\n`).join('')}\n`);
  await confirm(undefined, yes);
}

export async function rollOut(
  nodes: readonly RemoteNode[],
  change: Change,
  options: RunOptions,
): Promise<void> {
  const updates = new Map(change.updates);
  for (const node of nodes) {
    if (!updates.has(node) && (await isUnfinished(node))) updates.set(node, { files: [] });
  }
  if (updates.size === 0) {
    print('Every machine already has this change.\n');
    return;
  }
  const configOf = (node: RemoteNode): string =>
    updates.get(node)?.files.find(({ path }) => path === pathsFor(node.name).config)?.text ?? node.config;
  const errors = await Promise.all(nodes.map((node) => whyInvalid(node, configOf(node))));
  refuseIfAny(
    change.operation,
    errors.filter((error) => error !== undefined),
  );

  const later = await Promise.all(nodes.map((node) => valuesIn(configOf(node), 'the new configuration')));
  const stores = [...nodes.map(({ values }) => values), ...later].map(tiebreakerIn);
  const redundancy = redundancyOf(nodes.filter(({ member }) => isVoter(member)).length, stores);
  const outage =
    redundancy === 'none'
      ? 'This cluster cannot spare a node, so THE SERVICE IS UNAVAILABLE during each restart.'
      : 'Each node restarts only while the others can serve without it.';
  await confirmPlan(`${change.summary} ${outage}`, stepsOf(await observe(nodes), updates), options);
  await new RollingRestart(nodes, redundancy, options.timeout_ms).run(updates);
}

function tiebreakerIn(values: Values): string | undefined {
  const [value = 'false'] = values.get('tiebreaker') ?? [];
  if (/^(false|no|off)$/i.test(value)) return undefined;
  return /^(true|yes|on)$/i.test(value) ? values.get('backup-to')?.[0] : value;
}

function stepsOf(state: ClusterState, updates: ReadonlyMap<RemoteNode, NodeUpdate>): string[] {
  const by_host = new Map([...updates].map(([{ name, shell }, update]) => [shell.host, { name, ...update }]));
  return restartOrder(state, new Set(by_host.keys())).flatMap((node) => {
    const { name, files = [], while_stopped } = by_host.get(node.host) ?? {};
    const steps = [
      ...(movesProgram(node, state) ? ['move the program to a restarted node'] : []),
      ...files.map(({ path }) => `write ${path}`),
      ...(while_stopped === undefined
        ? [`restart paxosd@${name}`]
        : [`stop paxosd@${name}`, while_stopped, `start paxosd@${name}`]),
    ];
    return steps.map((step) => `${node.host}: ${step}`);
  });
}

class RollingRestart {
  /** The nodes that this command has changed, each with the update that reverts that. */
  readonly #reversals = new Map<RemoteNode, NodeUpdate>();

  constructor(
    private readonly nodes: readonly RemoteNode[],
    private readonly redundancy: Redundancy,
    private readonly timeout_ms: number,
  ) {}

  async run(updates: ReadonlyMap<RemoteNode, NodeUpdate>): Promise<void> {
    const pending = new Map(updates);
    const moved_from = new Set<RemoteNode>();
    while (pending.size > 0) {
      const { node, is_primary } = await this.#awaitTurn([...pending.keys()]);
      if (is_primary) {
        await this.#switchOver(node, moved_from.has(node));
        moved_from.add(node);
      } else {
        await this.#restart(node, pending.get(node) ?? { files: [] });
        pending.delete(node);
      }
    }
    const obstacle = await waitWhile(() => this.#whyDegraded(), this.timeout_ms);
    if (obstacle !== undefined) {
      throw new CommandFailure(`all nodes were restarted, but the cluster has not recovered. ${obstacle}`);
    }
  }

  async #whyDegraded(): Promise<string | undefined> {
    const { nodes } = await observe(this.nodes);
    const unready = nodes.find(({ obstacle }) => obstacle !== undefined);
    return unready && `${unready.host}: ${unready.obstacle}`;
  }

  async #awaitTurn(pending: readonly RemoteNode[]): Promise<{ node: RemoteNode; is_primary: boolean }> {
    const hosts = new Set(pending.map(({ shell }) => shell.host));
    let turn: { node: RemoteNode; is_primary: boolean } | undefined;
    const reason = await waitWhile(async () => {
      const action = nextAction(await observe(this.nodes), hosts, this.redundancy);
      if (action.kind === 'wait') return action.reason;
      const node = pending.find(({ shell }) => action.kind !== 'done' && shell.host === action.host);
      turn = node && { node, is_primary: action.kind === 'switch-over' };
      return undefined;
    }, this.timeout_ms);
    if (turn !== undefined) return turn;
    throw new CommandFailure(
      `the rolling restart has stopped before ${[...hosts].join(', ')}. ${reason}\nFix the cause, and repeat this command`,
    );
  }

  /** If the program `has_returned` after one switchover, it does not stay up on the restarted nodes. */
  async #switchOver({ name, shell }: RemoteNode, has_returned: boolean): Promise<void> {
    let cause = 'it has returned to this node';
    if (!has_returned) {
      print(`${shell.host}: moving the program\n`);
      const result = await shell.attempt(`paxosd move-program --config ${pathsFor(name).config}`);
      if (result.code === 0) return;
      cause = errorIn(result);
    }
    const failure = `cannot move the program from ${shell.host} to a restarted node: ${cause}`;
    if (this.#reversals.size === 0) throw new CommandFailure(`${failure}\n${shell.host} was not changed`);
    print(paragraph(`The switchover has failed: ${cause}. Restoring the earlier configuration.`));
    const restart = new RollingRestart(this.nodes, this.redundancy, this.timeout_ms);
    await restart.run(this.#reversals);
    const hosts = [...this.#reversals.keys()].map((node) => node.shell.host).join(', ');
    throw new CommandFailure(`${failure}\nThe earlier configuration was restored on ${hosts}`);
  }

  async #restart(node: RemoteNode, update: NodeUpdate): Promise<void> {
    const { name, shell } = node;
    print(`${shell.host}: restarting paxosd@${name}\n`);
    const earlier = await readConfig(name, shell);
    if (!update.is_reversal && earlier.config !== node.config) {
      throw new CommandFailure(
        `${shell.host}: ${pathsFor(name).config} was edited meanwhile. Repeat this command`,
      );
    }
    await applyUpdate(node, update);
    const obstacle = await this.#awaitNode(node);
    if (obstacle !== undefined) throw await this.#failureOf(node, obstacle);
    await finishUpdate(node);
    print(`${shell.host}: ready\n`);
    if (update.files.length > 0 && !update.is_reversal) {
      const files = [{ path: pathsFor(name).config, text: earlier.config, mode: 0o640 }];
      this.#reversals.set(node, { files, is_reversal: true });
    }
  }

  /** Resolves to undefined once the node has stayed ready, and otherwise to the obstacle. */
  async #awaitNode(node: RemoteNode): Promise<string | undefined> {
    let failure: string | undefined;
    let unready_at_ms = performance.now();
    const obstacle = await waitWhile(async () => {
      const report = await readReadiness(node);
      failure = whyFailed(report);
      if (failure !== undefined) return undefined;
      const reason = whyUnready(report);
      if (reason !== undefined) unready_at_ms = performance.now();
      const is_confirmed = performance.now() - unready_at_ms >= CONFIRMATION_MS;
      return reason ?? (is_confirmed ? undefined : 'The node has only just become ready.');
    }, this.timeout_ms);
    return failure ?? obstacle;
  }

  async #failureOf(node: RemoteNode, obstacle: string): Promise<CommandFailure> {
    const { name, shell } = node;
    const { stdout } = await shell.attempt(
      `journalctl --unit paxosd@${name} --lines ${LOG_LINES} --output cat`,
    );
    const log = stdout
      .split('\n')
      .map((line) => paragraph(line, '  '))
      .join('');
    let outcome = 'No further node was restarted. Fix the cause, and repeat this command.';
    if (await isUnfinished(node)) {
      print(`${shell.host}: restoring the earlier configuration\n`);
      await restoreFiles(node);
      const remaining = await this.#awaitNode(node);
      await finishUpdate(node);
      const state =
        remaining === undefined ? 'and its node is ready.' : `but that has not helped. ${remaining}`;
      outcome = `${shell.host} has its earlier configuration again, ${state} ${outcome}`;
    }
    const changed = [...this.#reversals.keys()].map((one) => one.shell.host).join(', ');
    if (changed !== '') outcome += ` These machines have the new configuration: ${changed}.`;
    return new CommandFailure(
      `the node on ${shell.host} has not become ready.\n${paragraph(obstacle, '- ')}` +
        `The end of "journalctl -u paxosd@${name}":\n${log}${paragraph(outcome).trimEnd()}`,
    );
  }
}
