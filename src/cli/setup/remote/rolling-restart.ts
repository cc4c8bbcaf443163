/**
 * Checks a change, shows the plan of its rolling restart, and executes that. Every change to a running node goes
 * through here: a setting, a backup, an upgrade, or a plain restart.
 */
import { pathsFor } from '../../derive/files.js';
import { paragraph } from '../../terminal/columns.js';
import { print } from '../../terminal/print.js';
import { ask, confirm } from '../execution.js';
import { managedNode } from './node-update.js';
import { isVoter, observe } from './observation.js';
import {
  RollingRestart,
  withUnfinished,
  type ManagedNode,
  type NodeUpdate,
  type Updates,
} from './restart-executor.js';
import { movesProgram, redundancyOf, restartOrder, type ClusterState } from './rolling-plan.js';
import { refuseIfAny, valuesIn, whyInvalid, type RemoteNode, type Values } from './survey.js';
import { REAL_RUNTIME } from './waiting.js';

export interface RunOptions {
  /** Execute the plan without asking. */
  readonly yes: boolean;
  /** The limit of each wait for a node or for the cluster. */
  readonly timeout_ms: number;
  /** Make no version of an application active whose responses differ. */
  readonly stops_if_different: boolean;
}

export interface Change {
  /** Completes "cannot …", as in "upgrade notes". */
  readonly operation: string;
  /** The first sentences of the plan. */
  readonly summary: string;
  /** The nodes that need the change. */
  readonly updates: ReadonlyMap<RemoteNode, NodeUpdate>;
}

export async function confirmPlan(
  summary: string,
  steps: readonly string[],
  { yes }: RunOptions,
  warning?: string,
): Promise<void> {
  print(`==> Plan <==\n${paragraph(summary)}\n${steps.map((step) => `  ${step}\n`).join('')}\n`);
  await confirm(warning, yes);
}

export async function rollOut(
  nodes: readonly RemoteNode[],
  change: Change,
  options: RunOptions,
): Promise<void> {
  const managed: ManagedNode[] = [];
  const requested = new Map<ManagedNode, NodeUpdate>();
  for (const node of nodes) {
    const machine = managedNode(node, options.timeout_ms);
    const update = change.updates.get(node);
    managed.push(machine);
    if (update !== undefined) requested.set(machine, update);
  }
  const updates = await withUnfinished(managed, requested);
  if (updates.size === 0) {
    print('Every machine already has this change.\n');
    return;
  }
  const configOf = (node: RemoteNode): string =>
    change.updates.get(node)?.files.find(({ path }) => path === pathsFor(node.name).config)?.after ??
    node.config;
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
  const cluster = {
    nodes: managed,
    redundancy,
    observe: () => observe(nodes),
    acceptsDifferences: () => acceptsDifferences(options),
  };
  await new RollingRestart(cluster, options.timeout_ms, REAL_RUNTIME).run(updates);
}

async function acceptsDifferences({ yes, stops_if_different }: RunOptions): Promise<boolean> {
  if (stops_if_different) return false;
  return yes || (await ask('Make this version active although its responses differ?')) === true;
}

function tiebreakerIn(values: Values): string | undefined {
  const [value = 'false'] = values.get('tiebreaker') ?? [];
  if (/^(false|no|off)$/i.test(value)) return undefined;
  return /^(true|yes|on)$/i.test(value) ? values.get('backup-to')?.[0] : value;
}

function stepsOf(state: ClusterState, updates: Updates): string[] {
  const by_host = new Map([...updates].map(([{ host, unit }, update]) => [host, { unit, ...update }]));
  return restartOrder(state, new Set(by_host.keys())).flatMap((node) => {
    const { unit, files = [], while_stopped } = by_host.get(node.host) ?? {};
    const steps = [
      ...(movesProgram(node, state) ? ['move the program to a restarted node'] : []),
      ...files.map(({ path }) => `write ${path}`),
      ...(while_stopped === undefined
        ? [`restart ${unit}`]
        : [`stop ${unit}`, while_stopped, `start ${unit}`]),
    ];
    return steps.map((step) => `${node.host}: ${step}`);
  });
}
