/** The flags of `paxosd setup` that change all machines of a cluster, and `paxosd restart`. */
import { basename } from 'node:path';
import { Option, type Command } from 'commander';
import { OptionError } from '../../../index.js';
import { timeoutFlag } from '../../arguments/as.js';
import { nodeOptions } from '../../config/config-flag.js';
import { CONFIG_DIRECTORY, configsIn } from '../../config/default-config.js';
import { print } from '../../terminal/print.js';
import { nameFor } from '../first-machine.js';
import { addBackup, parseBackupRequest } from './backup.js';
import type { ImportOptions } from './create.js';
import { parseLogin, type Login } from './logins.js';
import type { Machines } from './machines.js';
import { removeCluster } from './removal.js';
import { parseReplacement, replaceMachine } from './replacement.js';
import { hasApplication, rollOut, type RunOptions } from './rolling-restart.js';
import { withMachines } from './session.js';
import { changeSettings, parseEdits } from './settings.js';
import { refuseDifferentStates } from './state-check.js';
import { survey } from './survey.js';
import { upgrade } from './upgrade.js';

/** A node with a long journal or a large directory needs minutes to start. */
const DEFAULT_TIMEOUT_MS = 300_000;

const RESTART_EXAMPLES = `
Examples:
  paxosd restart                            the only cluster of this machine
  paxosd restart notes --ssh root@10.0.0.1  from a workstation

Use it after you have changed the program, its configuration or an application on every machine.
With --app it runs "paxosd audit" first, and restarts nothing if a state differs.
Exit codes: 0 every node has restarted and is ready, 1 not, 2 usage error.`;

export interface RemoteFlags {
  readonly ssh?: Login;
  readonly timeoutMs: number;
  readonly yes?: true;
}

export interface ClusterFlags extends RemoteFlags {
  readonly set?: readonly string[];
  readonly unset?: readonly string[];
  readonly backupTo?: string;
  readonly upgrade?: string;
  readonly replace?: string;
  readonly acceptDifferentFiles?: true;
  readonly undo?: true;
}

export const repeated = (value: string, before?: readonly string[]): string[] => [...(before ?? []), value];

function runOptionsOf({ yes, timeoutMs }: RemoteFlags): RunOptions {
  return { yes: yes === true, timeout_ms: timeoutMs };
}

export function importOptionsOf(flags: ClusterFlags): ImportOptions {
  return { ...runOptionsOf(flags), accepts_different_files: flags.acceptDifferentFiles === true };
}

function addRemoteFlags(command: Command): Command {
  return command
    .option(
      '--ssh <[user@]host,…>',
      'one machine of the cluster, and the user for ssh to all of them; list more if ssh has other names for them (default: this machine)',
      parseLogin,
    )
    .addOption(
      timeoutFlag(
        'time to wait for a restarted node, or until the cluster can spare one',
        DEFAULT_TIMEOUT_MS,
      ),
    )
    .option('--yes', 'execute the plan without asking');
}

/** Each operation excludes the others, and the flags `local`, by their attribute names. */
export function addClusterFlags(setup: Command, local: readonly string[]): void {
  const operations = [
    [
      new Option(
        '--set <setting=value>',
        'change a setting on all machines; repeatable, also for a list',
      ).argParser(repeated),
      new Option('--unset <setting>', 'remove a setting on all machines; repeatable').argParser(repeated),
    ],
    [
      new Option(
        '--backup-to <url>',
        'add an encrypted continuous backup to s3://BUCKET/PREFIX, and test a restore',
      ),
    ],
    [new Option('--upgrade <file>', 'install this .deb of paxosd on all machines')],
    [new Option('--replace <host[=new-host]>', 'replace the member on a lost machine')],
    [new Option('--undo', 'stop the cluster, and restore the original service on the primary')],
  ];
  for (const options of operations) {
    const others = operations.filter((other) => other !== options).flat();
    const excluded = [...local, ...others.map((option) => option.attributeName())];
    for (const option of options) setup.addOption(option.conflicts(excluded));
  }
  addRemoteFlags(setup);
}

/** Validates the flags, and returns the operation that they select, if any. */
export function clusterOperation(
  program: Command,
  flags: ClusterFlags,
): ((machines: Machines) => Promise<void>) | undefined {
  const { set = [], unset = [], backupTo, upgrade: file, replace, undo } = flags;
  const options = runOptionsOf(flags);
  if (set.length + unset.length > 0) {
    const edits = parseEdits(set, unset, nodeOptions(program));
    return (machines) => changeSettings(machines, edits, options);
  }
  if (backupTo !== undefined) {
    const request = parseBackupRequest(backupTo);
    return (machines) => addBackup(machines, request, options);
  }
  if (replace !== undefined) {
    const replacement = parseReplacement(replace);
    return (machines) => replaceMachine(machines, replacement, importOptionsOf(flags));
  }
  if (file !== undefined) return (machines) => upgrade(machines, file, options);
  return undo && ((machines) => removeCluster(machines, options));
}

export function addRestart(program: Command): void {
  const restart = program
    .command('restart')
    .summary('restart the nodes of a cluster, one at a time')
    .description(
      'Restart the nodes under systemd through ssh, with their program or application: one at a time, and the primary last.',
    )
    .argument('[name]', 'name of the cluster (default: the only one in /etc/paxosd)');
  addRemoteFlags(restart)
    .addHelpText('after', RESTART_EXAMPLES)
    .action(async (target: string | undefined, flags: RemoteFlags) => {
      const name = nameFor(target ?? (await onlyName(flags)));
      await withMachines(name, flags.ssh, (machines) => restartNodes(machines, runOptionsOf(flags)));
    });
}

async function restartNodes(machines: Machines, options: RunOptions): Promise<void> {
  const { name } = machines;
  const { nodes } = await survey(machines);
  const updates = new Map(nodes.map((node) => [node, { files: [] }]));
  const way_back = hasApplication(nodes)
    ? 'Install the earlier version of the application on every machine, and repeat this command.'
    : "Restore the program's earlier files and configuration on every machine. A program that is down then starts " +
      'by itself. Once it serves, repeat this command.';
  const operation = `restart ${name}`;
  const check = (): Promise<void> => refuseDifferentStates(operation, nodes, options.timeout_ms);
  const change = { operation, summary: `Restart ${name}.`, updates, way_back, check };
  await rollOut(machines, nodes, change, options);
  print(`All nodes of ${name} have restarted.\n`);
}

/** With `--ssh`, the files of this machine may describe another cluster. */
async function onlyName({ ssh }: RemoteFlags): Promise<string> {
  const [path, other] = ssh === undefined ? await configsIn(CONFIG_DIRECTORY) : [];
  if (path !== undefined && other === undefined) return basename(path, '.yaml');
  throw new OptionError('restart: name the cluster, as in "paxosd restart notes"');
}
