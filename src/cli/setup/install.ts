/** Installs a node on this machine: inspects it, plans, asks, executes, and waits for the member. */
import assert from 'node:assert';
import type { Command } from 'commander';
import { describeError } from '../../common/errors.js';
import { ownCredentials } from '../../keys/credentials.js';
import { readKeyring } from '../../keys/key-file.js';
import { DEFAULT_START_TIMEOUT_MS } from '../../options/options.js';
import type { StartFlags } from '../commands/start.js';
import { connectable } from '../config/admin-config.js';
import { pathsFor } from '../derive/files.js';
import { readProperties, type Properties } from '../derive/unit.js';
import { paragraph } from '../terminal/columns.js';
import { CommandFailure } from '../terminal/failure.js';
import { print } from '../terminal/print.js';
import { asTyped, suggestConfig } from '../terminal/shell.js';
import { onStopSignals } from '../terminal/signals.js';
import type { ShownView } from '../terminal/status-details.js';
import { summaryText } from '../terminal/status-summary.js';
import { conclusionOf } from './conclusion.js';
import { parseConfiguration } from './configuration.js';
import { confirm, execute, planText } from './execution.js';
import { findHooks, hookList } from './hooks.js';
import type { Installation } from './installation.js';
import { inspectMachine, type Machine } from './machine.js';
import { planOf, type Purpose, type Step } from './plan.js';
import { differenceObstacle } from './program-files.js';
import { awaitMember } from './readiness.js';
import { encodeInstallation, previewInstallation } from './transfer.js';
import { Undo } from './undo.js';

export interface InstallFlags {
  readonly yes?: true;
  readonly acceptDifferentFiles?: true;
  /**
   * Hidden. A command of the same release, on another machine, asks the user. `preview` prints a `Preview` and
   * changes nothing, and `execute` omits the plan.
   */
  readonly stage?: 'preview' | 'execute';
}

export interface Preview {
  readonly plan: string;
  /** The machine has the data directory of a node. */
  readonly has_node: boolean;
  /** The node replicates a program's files. */
  readonly has_program: boolean;
  /** The result of `findHooks`. */
  readonly hooks: readonly string[];
  /** The input for the preview of an import. */
  readonly installation: string;
}

export async function install(
  program: Command,
  purpose: Purpose,
  installation: Installation,
  { yes, stage, acceptDifferentFiles }: InstallFlags,
): Promise<void> {
  const { name, files, digests = {} } = installation;
  const { config } = pathsFor(name);
  const text = files.find(({ path }) => path === config)?.text ?? '';
  const { flags } = await parseConfiguration(program, name, text);
  const inspected = await inspectMachine(installation, flags);
  const difference =
    purpose === 'join' && !acceptDifferentFiles ? await differenceObstacle(digests) : undefined;
  const machine = { ...inspected, obstacles: inspected.obstacles.concat(difference ?? []) };
  // The cluster does not run yet when all of its machines are previewed.
  const is_early = stage === 'preview' && purpose === 'join';
  const steps = planOf(
    purpose,
    installation,
    is_early ? { ...machine, running_peers: machine.peers } : machine,
  );
  const plan = planText(paragraph(summaryOf(purpose, machine)), steps);
  const hooks = installation.replaces === undefined ? [] : await findHooks(installation.replaces);
  if (stage === 'preview') {
    const preview: Preview = {
      plan,
      has_node: machine.data_directory === 'initialized',
      has_program: machine.keep !== undefined,
      hooks,
      installation: encodeInstallation(await previewInstallation(installation, flags)),
    };
    print(JSON.stringify(preview));
    return;
  }
  if (stage === undefined) {
    print(plan);
    await confirm(yes === true);
  }

  const { original } = machine;
  const undo = purpose === 'create' && original ? new Undo(installation, machine, original) : undefined;
  const view = await startMember(name, flags, steps, undo !== undefined, stage === undefined).catch(
    async (error: unknown) => {
      const outcome = await (undo?.run() ?? describeRemains(name));
      throw new CommandFailure(`${describeError(error)}\n${outcome.trimEnd()}`);
    },
  );
  suggestConfig(config);
  const conclusion = conclusionOf(installation, flags, view, stage === undefined);
  print(`\n${summaryText(view, [], (line) => asTyped(line, undefined))}\n${conclusion}`);
  if (stage === undefined) print(hookList(hooks));
}

/** A joining machine, or one without an original service, keeps what the set-up has done. */
async function describeRemains(name: string): Promise<string> {
  const { ActiveState = 'unknown', UnitFileState = 'unknown' } = await readProperties(
    `paxosd@${name}.service`,
  ).catch((): Properties => ({}));
  return paragraph(
    `The state of paxosd@${name} is ${ActiveState} and ${UnitFileState}. Fix the cause, and repeat this command. It continues where it has stopped.`,
  );
}

/** A signal rejects the promise between two steps. Later ones are ignored, so that an undoing completes. */
async function startMember(
  name: string,
  flags: StartFlags,
  steps: readonly Step[],
  can_undo: boolean,
  has_user: boolean,
): Promise<ShownView> {
  const { http, startTimeoutMs: start_timeout_ms = DEFAULT_START_TIMEOUT_MS } = flags;
  assert(http !== undefined, 'parseConfiguration requires "http"');
  const controller = new AbortController();
  const interrupt = (signal: string): void =>
    controller.abort(new CommandFailure(`the set-up was interrupted by ${signal}`));
  onStopSignals(interrupt, () => undefined);
  if (can_undo) process.on('SIGHUP', interrupt);
  await execute(steps, controller.signal);
  const effect = can_undo ? 'restores the service, unless the program has started' : 'ends only the wait';
  if (has_user) {
    print(paragraph(`Started paxosd@${name}. Waiting until it is a usable member; Ctrl-C ${effect}.`));
  }
  return awaitMember(`paxosd@${name}`, {
    http: connectable(http),
    credentials: ownCredentials(await readKeyring(pathsFor(name).key), 'operate'),
    start_timeout_ms,
    interruption: controller.signal,
  });
}

export function summaryOf(purpose: Purpose, machine: Machine): string {
  const { data_directory, keep, original, is_enabled, is_unreachable } = machine;
  if (data_directory === 'initialized') {
    const changes =
      keep === undefined || is_enabled
        ? ''
        : ` If the program has run without the node, its changes in ${keep} are set aside, and replaced with the cluster's files.`;
    return `The node is already installed. Start it, unless it is running.${changes}`;
  }
  if (purpose === 'join') {
    const data =
      keep === undefined ? '' : ` Any files in ${keep} are set aside, and replaced with the cluster's.`;
    return `Add this machine to the cluster.${data}`;
  }
  const data = keep === undefined ? '' : ` with the data in ${keep}`;
  const outage =
    original === undefined
      ? ''
      : ' The service is unavailable until the node has copied that data, and is restored if the program then does not start.';
  const alone = is_unreachable
    ? ' Its address is a loopback address here, so no other machine can join.'
    : '';
  return `Create a cluster${data}.${alone}${outage}`;
}
