/** Lists the facts that an inspection cannot establish, and the findings that need the user's action. */
import { FILE_SYSTEM_ENTRIES } from '../../common/file-system-entries.js';
import { formatAddress } from '../../index.js';
import { isWithin } from '../../keep/fs/paths.js';
import { whyUnsupported } from '../../keep/program/paths/keep-paths.js';
import { namedDirectories, writablePaths } from './data-directory.js';
import { classifyEnvironmentFiles } from './environment-files.js';
import { pathsFor } from './files.js';
import { exposedAddresses } from './ports.js';
import { preparationOf, reloadCommands } from './preparation.js';
import { usesUnitVariables, type Service } from './service.js';
import { omittedSettings } from './unit-settings.js';
import { dependentsOf, environmentFilesOf } from './unit.js';

const MAX_LISTED_PATHS = 10;

/** The specifiers for the machine's name, identity, boot, architecture and operating system. */
const MACHINE_SPECIFIER = /%[HlqmbavowWABM]/g;

/** The settings that are taken from systemd, which has expanded their specifiers. */
const EXPANDED =
  /^(ExecStart|ExecStartPre|ExecReload|Environment|EnvironmentFile|WorkingDirectory|User|Group)$/;

/** The differences that every program has under a node. */
const SUPERVISION =
  'The program gains the variables PAXOSD_KEPT and PAXOSD_KEPT_RUN and, unless it sets them, PWD and PYTHONUNBUFFERED. ' +
  'It loses NOTIFY_SOCKET, WATCHDOG_PID, WATCHDOG_USEC, PIDFILE and the credentials of paxosd. ' +
  'SIGPIPE is not ignored, and both limits on open files are LimitNOFILE of the node.';

const DURABILITY =
  'Unknown: whether the program writes to its files before it responds. If it saves later, a failover loses acknowledged writes.';

/** The order matters: Redis starts empty if it is restarted with `appendonly yes` before that file exists. */
const REDIS_DURABILITY =
  'Redis saves later by default. On the running server, run CONFIG SET appendonly yes, CONFIG SET appendfsync always and ' +
  'CONFIG REWRITE. Before you stop it, wait until INFO persistence shows aof_rewrite_in_progress:0, ' +
  'aof_rewrite_scheduled:0 and aof_last_bgrewrite_status:ok.';

export function caveatsOf(service: Service, keep: string | undefined): string[] {
  const is_redis = /^(redis|valkey)-/.test(service.main.name);
  return [
    is_redis ? `${DURABILITY} ${REDIS_DURABILITY}` : DURABILITY,
    ...fileCaveats(service, keep),
    ...networkCaveats(service),
    SUPERVISION,
    ...launchCaveats(service),
    ...unitCaveats(service),
    ...environmentCaveats(service, keep),
    ...specifierCaveats(service),
  ];
}

function environmentCaveats(service: Service, keep: string | undefined): string[] {
  const { replicated, doubtful } = classifyEnvironmentFiles(service, keep);
  const caveats = doubtful.map(
    (path) =>
      `${path} is read only when the node starts. If ExecStartPre writes it, the program gets the old variables.`,
  );
  if (preparationOf(service).before_node.length === 0) return caveats;
  for (const file of replicated) {
    const effect = file.startsWith('-') ? 'run without its variables' : 'are skipped';
    caveats.push(
      `A new machine lacks ${file.replace(/^-/, '')}, so the privileged ExecStartPre commands ${effect} there. ` +
        'Check that this is harmless, and restart its node once it has joined.',
    );
  }
  return caveats;
}

function fileCaveats(service: Service, keep: string | undefined): string[] {
  const { main, unit } = service;
  const caveats = [
    'Unknown: whether all data is in the "keep" directory. Closed files and external databases are not visible, so ' +
      "check the program's own configuration.",
    "Unknown: the program's configuration files and certificates. Copy them to every machine. With other settings, " +
      'it may not load the replicated data.',
  ];
  const outside = [...main.written_files, ...writablePaths(unit)].filter(
    (path) => keep === undefined || !isWithin(path, keep),
  );
  if (outside.length > 0) {
    const rest = outside.length > MAX_LISTED_PATHS ? ` and ${outside.length - MAX_LISTED_PATHS} more` : '';
    caveats.push(`Writable, but not replicated: ${outside.slice(0, MAX_LISTED_PATHS).join(', ')}${rest}.`);
  }
  for (const { path } of namedDirectories(service)) {
    if (keep !== undefined && !isWithin(path, keep)) {
      caveats.push(`The command names ${path}, which is not replicated. Check that it holds no data.`);
    }
  }
  if (
    keep !== undefined &&
    whyUnsupported(keep, (path) => FILE_SYSTEM_ENTRIES.includes(path)) !== undefined
  ) {
    caveats.push(
      `The node will refuse ${keep}. Move all the data to one local file system, without inner mount points.`,
    );
  }
  return caveats;
}

function networkCaveats({ main }: Service): string[] {
  const caveats = [
    'Unknown: the clients. Point them, or your reverse proxy, at the address before "=" in "front". Responses on the ' +
      "program's own port do not wait for replication.",
  ];
  const exposed = exposedAddresses(main).map(formatAddress);
  if (exposed.length > 0) {
    caveats.push(
      `The program listens on ${exposed.join(', ')}, where clients bypass the proxy. Bind it to 127.0.0.1, or the node does not run it.`,
    );
  }
  if (main.other_sockets.length > 0) {
    caveats.push(`Not proxied, so writes through them are unprotected: ${main.other_sockets.join(', ')}.`);
  }
  return caveats;
}

function launchCaveats(service: Service): string[] {
  const { unit, launch } = service;
  const caveats: string[] = [];
  if (unit === undefined) {
    caveats.push(
      `Unknown: how ${launch.source} is started at boot, because it is not the main process of a system unit. ` +
        'Disable that. If it is only a worker, pass the pid of its parent.',
    );
  }
  if (!launch.is_from_unit) {
    caveats.push(
      'Unknown: any preparation by a start script, and whether the program has changed its user or directory since.',
    );
  }
  if (launch.environment === undefined) {
    caveats.push(
      'Unknown: the environment, which the process has overwritten. Only the variables of its unit, if any, were copied.',
    );
  }
  if (launch.is_from_unit && unit?.process_name !== undefined && unit.process_name !== unit.command[0]) {
    caveats.push(`The program's zeroth argument becomes ${unit.command[0]}.`);
  }
  const can_reload = reloadCommands(service).length > 0;
  if (can_reload) {
    caveats.push(
      `Hooks that reload ${unit?.id}, as after a certificate renewal, must name paxosd@${service.name} instead.`,
    );
  }
  const omitted = (unit === undefined ? [] : omittedSettings(unit)).filter(
    (name) => name !== 'ExecReload' || !can_reload,
  );
  if (omitted.length > 0) {
    caveats.push(
      `Not copied from ${unit?.id}, because the program starts without them: ${omitted.join(', ')}.`,
    );
  }
  if (preparationOf(service).before_node.length > 0) {
    caveats.push(
      'The privileged ExecStartPre commands now run only when the node starts, and their changes to the data are not ' +
        'replicated. A command that changes the data belongs in "pre-start".',
    );
  }
  if (omitted.includes('ExecStop') || omitted.includes('KillSignal')) {
    caveats.push('The node stops the program with SIGTERM, and with SIGKILL after "stop-timeout-ms".');
  }
  return caveats;
}

function specifierCaveats({ unit }: Service): string[] {
  const uses = (unit?.assignments ?? [])
    .filter(({ name }) => EXPANDED.test(name))
    .flatMap(({ name, value }) => {
      const specifiers = value.replaceAll('%%', '').match(MACHINE_SPECIFIER) ?? [];
      return specifiers.map((specifier) => `${specifier} in ${name}`);
    });
  if (uses.length === 0) return [];
  return [
    `These specifiers keep their present values, on every machine and after a reboot: ${[...new Set(uses)].join(', ')}. ` +
      'If the program needs the values of the machine on which it runs, make "run" a script that obtains them.',
  ];
}

function unitCaveats(service: Service): string[] {
  const { name, unit, launch } = service;
  const caveats: string[] = [];
  if (unit?.properties['NeedDaemonReload'] === 'yes') {
    caveats.push(
      `The files of ${unit.id} have changed since systemd loaded them. Reload systemd, and restart the unit.`,
    );
  }
  const dependents = dependentsOf(unit);
  if (dependents.length > 0) {
    caveats.push(
      `Stopping ${unit?.id} also stops ${dependents.join(', ')}. Make each depend on paxosd@${name}.service instead, ` +
        'or it may not start again.',
    );
  }
  const replaced = usesUnitVariables(service)
    ? []
    : environmentFilesOf(unit).map((path) => path.replace(/^-/, ''));
  if (replaced.length > 0) {
    caveats.push(
      `Later changes to ${replaced.join(', ')} have no effect, because the command and the variables were copied from ` +
        `${launch.source}. Change "run" or ${pathsFor(name).variables} instead.`,
    );
  }
  return caveats;
}
