/**
 * `paxosd setup NAME --join … --all`: runs the set-up of the first machine, and then the import on each other one.
 * Those commands decide everything. This previews them all before it executes the first.
 */
import { VERSION, type Address } from '../../../index.js';
import { print } from '../../terminal/print.js';
import { commandLine } from '../../terminal/shell.js';
import { confirm } from '../execution.js';
import { hookList } from '../hooks.js';
import type { Preview } from '../install.js';
import type { Installation } from '../installation.js';
import type { Machines } from './machines.js';
import { REPEAT } from './outcome.js';
import type { RunOptions } from './rolling-restart.js';
import { errorIn, type MachineShell } from './shell.js';
import { refuseIfAny } from './survey.js';

/** `--stage` may change between releases. */
export async function releaseObstacles(shell: MachineShell): Promise<string[]> {
  const { code, stdout } = await shell.attempt('paxosd --version');
  if (code === 0 && stdout.trim() === VERSION) return [];
  const finding = code === 0 ? `It has paxosd ${stdout.trim()}` : 'It has no paxosd';
  return [`${shell.host}: ${finding}. Install ${VERSION}, the release of this command.`];
}

export interface ImportOptions extends RunOptions {
  readonly accepts_different_files: boolean;
}

export function importCommand(
  name: string,
  stage: 'preview' | 'execute',
  { accepts_different_files }: ImportOptions,
): string {
  return `paxosd setup ${name} --import - --stage ${stage}${accepts_different_files ? ' --accept-different-files' : ''}`;
}

/** A set-up initializes the first machine before any other, so this state is not that of an interrupted one. */
function secondClusterText(first: string, other: string): string {
  return (
    `${other} has the data directory of a node, but ${first} has none, so this would create a second cluster. ` +
    `If --undo was interrupted, repeat that. Otherwise start the remaining nodes, and use --replace ${first}.`
  );
}

/** `words` are the arguments of `paxosd setup` for the first machine. */
export async function createCluster(
  machines: Machines,
  join: readonly Address[],
  words: readonly string[],
  options: ImportOptions,
): Promise<void> {
  const { name } = machines;
  const operation = `set up ${name}`;
  const hosts = join.map(({ address }) => address);
  if (new Set(hosts).size < hosts.length) refuseIfAny(operation, ['--join lists a machine twice.']);
  await machines.lock(hosts, hosts[0]);
  const shells = await Promise.all(hosts.map((host) => machines.at(host)));
  refuseIfAny(operation, (await Promise.all(shells.map(releaseObstacles))).flat());
  const [first, ...others] = shells as [MachineShell, ...MachineShell[]];

  const command = commandLine(['paxosd', 'setup', ...words]);
  const first_preview = JSON.parse(await first.run(`${command} --stage preview`)) as Preview;
  const { plan, has_node, hooks, installation } = first_preview;
  const plans = [`==> ${first.host} <==\n\n${plan}`];
  const all_hooks = hooks.map((place) => `${first.host}:${place}`);
  const obstacles: string[] = [];
  for (const shell of others) {
    const result = await shell.attempt(importCommand(name, 'preview', options), installation);
    if (result.code === 0) {
      const preview = JSON.parse(result.stdout) as Preview;
      if (preview.has_node && !has_node) obstacles.push(secondClusterText(first.host, shell.host));
      plans.push(`==> ${shell.host} <==\n\n${preview.plan}`);
      all_hooks.push(...preview.hooks.map((place) => `${shell.host}:${place}`));
    } else obstacles.push(`${shell.host}: ${errorIn(result)}`);
  }
  refuseIfAny(operation, obstacles);
  print(plans.join(''));
  await confirm(options.yes);

  const { replaces } = JSON.parse(installation) as Pick<Installation, 'replaces'>;
  const back = first_preview.has_program
    ? `If a node runs, run ${machines.setupCommand('--undo')}.`
    : `To abandon the cluster, run "systemctl disable --now paxosd@${name}" on every machine.`;
  await machines.begin(shells, {
    // A cluster that existed before must not be removed by mistake.
    waysOut: () => ({ finish: REPEAT, back: has_node ? undefined : back }),
    original: replaces === undefined ? undefined : { host: first.host, unit: replaces },
  });
  print(`${first.host}: ${has_node ? 'starting its existing node' : 'creating the cluster'}\n`);
  let conclusion = await first.change(`${command} --stage execute`);
  for (const shell of others) {
    print(`${shell.host}: joining the cluster\n`);
    const exported = await first.run(`paxosd setup ${name} --export`);
    conclusion = await shell.change(importCommand(name, 'execute', options), exported);
  }
  print(conclusion + hookList(all_hooks));
}
