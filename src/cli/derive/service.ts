/** Finds the service that `config derive` names, and determines how it was started. */
import { hasCode } from '../../common/errors.js';
import { pathExists } from '../../common/file-io.js';
import { OptionError } from '../../index.js';
import { markOf } from '../../process/process-tags.js';
import { CommandFailure } from '../terminal/failure.js';
import { factsOf } from './file-facts.js';
import { readProcess, type RunningProcess } from './running-process.js';
import {
  enclosingUnit,
  environmentFilesOf,
  listIn,
  readProperties,
  readUnit,
  type FileFacts,
  type Properties,
  type Unit,
} from './unit.js';

export interface Service {
  /** The instance name for `paxosd@.service`. */
  readonly name: string;
  readonly main: RunningProcess;
  readonly unit: Unit | undefined;
  readonly launch: Launch;
}

/** The facts that reproduce the program. They depend on each other, so all come from one source. */
interface Launch extends Pick<
  RunningProcess,
  'command' | 'environment' | 'user' | 'group' | 'working_directory' | 'umask'
> {
  /** The unit or the process, as it is named in comments. */
  readonly source: string;
  readonly is_from_unit: boolean;
}

/** Whether the variables are those that the unit declares, as opposed to those found in the process. */
export function usesUnitVariables({ unit, launch }: Service): boolean {
  return unit !== undefined && (launch.is_from_unit || launch.environment === undefined);
}

export async function findService(target: string): Promise<Service> {
  if (!/^\w[\w:.@\\-]*$/.test(target)) {
    throw new OptionError(
      'config derive: expected the name of one systemd service, such as radicale, or a pid',
    );
  }
  try {
    return await (/^\d+$/.test(target) ? fromPid(Number(target)) : fromUnit(await readProperties(target)));
  } catch (error) {
    if (!hasCode(error, 'EACCES') && !hasCode(error, 'EPERM')) throw error;
    throw new CommandFailure(
      `cannot inspect the processes of ${target}: permission denied. Run this as root`,
    );
  }
}

async function fromPid(pid: number): Promise<Service> {
  const main = await readProcess(pid);
  if (markOf(pid) !== undefined) throw alreadyReplicated(`process ${pid}`);
  const name = pathExists('/run/systemd/system') ? await enclosingUnit(pid) : undefined;
  if (name !== undefined && isNodeUnit(name)) throw alreadyReplicated(`process ${pid}`);
  const properties = name === undefined ? undefined : await readProperties(name);
  // Any other process may only have been started by that unit, as by cron or sshd.
  return properties?.['MainPID'] === String(pid) ? fromUnit(properties) : serviceOf(main, undefined);
}

async function fromUnit(properties: Properties): Promise<Service> {
  const { Id: id = '', MainPID: pid = '0' } = properties;
  if (isNodeUnit(id)) throw alreadyReplicated(id);
  const problem = problemIn(properties);
  if (problem !== undefined) throw new CommandFailure(`cannot derive a configuration: ${id} ${problem}`);
  const file_facts = new Map<string, FileFacts>();
  for (const file of environmentFilesOf({ properties })) {
    file_facts.set(file, await factsOf(file, properties));
  }
  return serviceOf(await readProcess(Number(pid)), { ...(await readUnit(properties)), file_facts });
}

export function problemIn(properties: Properties): string | undefined {
  const { LoadState, MainPID = '0', DynamicUser, ConsistsOf = '' } = properties;
  if (LoadState === 'not-found') {
    return 'does not exist. "systemctl list-units --type service" lists the services';
  }
  if (MainPID === '0') {
    if (ConsistsOf !== '') return `has no running main process. Name a part: ${ConsistsOf}`;
    return (
      'has no running main process. If it last ran on another machine, as after "paxosd setup --undo", begin with ' +
      'that one, because the files here may be outdated. Otherwise start it, or pass the pid of the program'
    );
  }
  if (DynamicUser === 'yes') {
    return 'has DynamicUser=yes, so no other unit can use its files. Give it a fixed user';
  }
  if (listIn(properties, 'TriggeredBy').some((name) => name.endsWith('.socket'))) {
    return 'receives its sockets from systemd. Configure the program to listen on 127.0.0.1 itself';
  }
  return undefined;
}

function isNodeUnit(id: string): boolean {
  return /^paxosd[@.]/.test(id);
}

function alreadyReplicated(subject: string): CommandFailure {
  return new CommandFailure(
    `${subject} already belongs to a paxosd node. Edit that node's configuration instead`,
  );
}

export function serviceOf(main: RunningProcess, unit: Unit | undefined): Service {
  return { name: instanceName(unit?.id ?? main.name), main, unit, launch: launchOf(main, unit) };
}

/** Converts the name of a unit or a process to one that needs no escaping in a unit or a path. */
export function instanceName(text: string): string {
  const name = text
    .replace(/\.service$/, '')
    .replaceAll(/\W+/g, '-')
    .replaceAll(/^-|-$/g, '');
  return name || 'program';
}

/**
 * The unit is preferred, because a program can change its title, user and directory. However, a forking unit
 * names only a launcher, and the values of the variables in a command are visible only in the process.
 */
function launchOf(main: RunningProcess, unit: Unit | undefined): Launch {
  if (unit === undefined || unit.properties['Type'] === 'forking' || unit.command.join().includes('$')) {
    return { ...main, source: `process ${main.pid}`, is_from_unit: false };
  }
  const { User, Group = '', WorkingDirectory, UMask = main.umask } = unit.properties;
  return {
    source: unit.id,
    is_from_unit: true,
    command: unit.command,
    environment: unit.environment,
    user: User || 'root',
    group: Group,
    umask: UMask,
    // systemctl marks an optional directory with "!", and a unit file with "-".
    working_directory: WorkingDirectory?.replace(/^!/, '-') || '/',
  };
}
