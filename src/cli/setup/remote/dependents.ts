/** The units that systemd stops together with a node, but does not start with it. */
import { listIn, propertiesIn, type Properties } from '../../derive/unit.js';
import { commandLine } from '../../terminal/shell.js';
import type { MachineShell } from './shell.js';

const RELATIONS = ['RequiredBy', 'RequisiteOf', 'BoundBy', 'ConsistsOf', 'PropagatesStopTo'];

type Shell = Pick<MachineShell, 'run'>;

async function show(shell: Shell, unit: string): Promise<Properties> {
  const names = ['ActiveState', 'Job', 'Type', ...RELATIONS].join();
  return propertiesIn(await shell.run(commandLine(['systemctl', 'show', '--property', names, '--', unit])));
}

/**
 * Returns the dependents that run or are about to. A stop is transitive, also through a unit that is not running.
 * A one-shot command that is still in progress ends by itself, and does not count.
 */
export async function runningDependents(name: string, shell: Shell): Promise<string[]> {
  const node = `paxosd@${name}.service`;
  const found = new Set([node]);
  const running: string[] = [];
  for (const id of found) {
    const unit = await show(shell, id);
    for (const other of RELATIONS.flatMap((relation) => listIn(unit, relation))) found.add(other);
    const is_lasting = unit['ActiveState'] === 'active' || unit['Type'] !== 'oneshot';
    if (id !== node && is_lasting && !isStopped(unit)) running.push(id);
  }
  return running;
}

function isStopped({ ActiveState = '', Job = '' }: Properties): boolean {
  return ['inactive', 'failed'].includes(ActiveState) && Job === '';
}

export interface DependentStates {
  /** The units that have yet to start, and those that will not without help. */
  readonly starting: readonly string[];
  readonly stopped: readonly string[];
}

export async function dependentStates(shell: Shell, units: readonly string[]): Promise<DependentStates> {
  const starting: string[] = [];
  const stopped: string[] = [];
  for (const id of units) {
    const unit = await show(shell, id);
    if (isStopped(unit)) stopped.push(id);
    else if (unit['ActiveState'] !== 'active') starting.push(id);
  }
  return { starting, stopped };
}
