/**
 * Checks a change, shows the plan of its rolling restart, and executes that. Every change to a running node goes
 * through here: a setting, a backup, an upgrade, or a plain restart.
 */
import { pathsFor } from '../../derive/files.js';
import { paragraph } from '../../terminal/columns.js';
import { print } from '../../terminal/print.js';
import { commandLine } from '../../terminal/shell.js';
import { ask, confirm } from '../execution.js';
import type { Machines } from './machines.js';
import { managedNode } from './node-update.js';
import { isVoter, observe } from './observation.js';
import { REPEAT } from './outcome.js';
import {
  RollingRestart,
  withUnfinished,
  type ManagedNode,
  type NodeUpdate,
  type Updates,
} from './restart-executor.js';
import { movesProgram, redundancyOf, restartOrder, type ClusterState } from './rolling-plan.js';
import { valuesIn, type RemoteNode, type Values } from './remote-node.js';
import { refuseIfAny, whyInvalid } from './survey.js';
import { REAL_RUNTIME } from './waiting.js';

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
  /** How to revert the change after an early end, in complete sentences. */
  readonly way_back: string;
  /** Runs after the confirmation, and rejects if the change must not begin. */
  readonly check?: () => Promise<void>;
}

/** An application that is rolled back must read the newer version's snapshot. */
const AFTER_CUTOVER =
  ' If "paxosd members" shows a new version of the application as active, test the way back with "paxosd rehearse" first.';

export async function confirmPlan(
  summary: string,
  steps: readonly string[],
  { yes }: RunOptions,
): Promise<void> {
  print(`==> Plan <==\n${paragraph(summary)}\n${steps.map((step) => `  ${step}\n`).join('')}\n`);
  await confirm(yes);
}

export async function rollOut(
  machines: Machines,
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
  const omitted = managed
    .filter((node) => !updates.has(node))
    .map(({ host }) => `${host}: nothing, because it already has this change`);
  const steps = [...omitted, ...stepsOf(await observe(nodes), updates)];
  await confirmPlan(`${change.summary} ${outage}`, steps, options);
  await change.check?.();
  const back = change.way_back + (hasApplication(nodes) ? AFTER_CUTOVER : '');
  await machines.begin(
    nodes.map(({ shell }) => shell),
    { waysOut: () => ({ finish: REPEAT, back }) },
  );
  const cluster = {
    nodes: managed,
    redundancy,
    observe: () => observe(nodes),
    acceptDifferences: (version: string) => acceptDifferences(nodes, version, options),
  };
  await new RollingRestart(cluster, options.timeout_ms, REAL_RUNTIME).run(updates);
}

export function hasApplication(nodes: readonly RemoteNode[]): boolean {
  return nodes.some(({ values }) => values.has('app'));
}

/** `--yes` confirms only the printed plan, which could not mention the differences. */
async function acceptDifferences(
  nodes: readonly RemoteNode[],
  version: string,
  { yes }: RunOptions,
): Promise<boolean> {
  const [node] = nodes;
  if (yes || node === undefined) return false;
  if ((await ask('Make this version active although its responses differ?')) !== true) return false;
  await node.shell.run(
    commandLine(['paxosd', 'accept-version', '--config', pathsFor(node.name).config, '--', version]),
  );
  return true;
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
