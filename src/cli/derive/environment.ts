/**
 * Carries the program's variables over, without giving them to the node. A variable such as `PATH`,
 * `LOG_LEVEL` or `NODE_OPTIONS` would otherwise configure the node or its launcher, or prevent its start.
 *
 * Before each start of the node, systemd runs `env -0` in a transient unit that has the program's user and
 * environment files. The node reads the output (`--run-environment`). systemd thus parses those files itself,
 * and as root, as it did for the original unit. The files that may change later are left to the node
 * (environment-files.ts).
 *
 * Any value may be a secret, so none is ever printed.
 */
import { classifyEnvironmentFiles } from './environment-files.js';
import { pathsFor } from './files.js';
import { usesUnitVariables, type Service } from './service.js';
import { listIn } from './unit.js';

/** Variables that describe one run of a unit. */
const OF_RUN =
  /^(INVOCATION_ID|JOURNAL_STREAM|NOTIFY_SOCKET|MAINPID|PIDFILE|SYSTEMD_EXEC_PID|WATCHDOG_(PID|USEC)|MEMORY_PRESSURE_\w+|CREDENTIALS_DIRECTORY)$/;

/** Variables that describe one login. */
const OF_LOGIN =
  /^(_|PWD|OLDPWD|SHLVL|TERM|DISPLAY|LS_COLORS|MAIL|STY|TMUX\w*|SSH_(AUTH_SOCK|AGENT_PID|CLIENT|CONNECTION|TTY)|SUDO_\w+|XDG_(SESSION_\w+|RUNTIME_DIR)|DBUS_SESSION_BUS_ADDRESS)$/;

/** The variables of the transient unit's own run. Without them, the program inherits those of the node. */
const OF_TRANSIENT_UNIT =
  'INVOCATION_ID JOURNAL_STREAM SYSTEMD_EXEC_PID MEMORY_PRESSURE_WATCH MEMORY_PRESSURE_WRITE';

/** systemd sets these only for a unit with `User`. */
const OF_USER = ['HOME', 'LOGNAME', 'USER', 'SHELL'];

/** systemd sets a variable such as `RUNTIME_DIRECTORY` for each of these that a unit has. */
const DIRECTORY_KINDS = ['Runtime', 'State', 'Cache', 'Logs', 'Configuration'];

/** Returns the variables for the generated environment file. */
export function variablesOf(service: Service): Map<string, string> {
  const { unit, launch } = service;
  const is_declared = usesUnitVariables(service);
  const variables = new Map<string, string>();
  for (const assignment of (is_declared ? unit?.environment : launch.environment) ?? []) {
    // systemd accepts no other names.
    const [, name, value = ''] = /^([A-Za-z_]\w*)=(.*)$/s.exec(assignment) ?? [];
    if (name === undefined) continue;
    const is_transient = OF_RUN.test(name) || (unit === undefined && OF_LOGIN.test(name));
    if (is_declared || !is_transient) variables.set(name, value);
  }
  return variables;
}

/** Returns the text for systemd's `EnvironmentFile`. */
export function environmentFile(variables: ReadonlyMap<string, string>): string {
  return [...variables]
    .map(([name, value]) => `${name}="${value.replaceAll(/["\\`$]/g, '\\$&')}"\n`)
    .join('');
}

/** Returns the value of `User`. A unit without one runs as root too, but has no `HOME`. */
export function userSetting({ unit, launch }: Service): string {
  return unit !== undefined && launch.user === 'root' && !unit.properties['User'] ? '' : launch.user;
}

/** Returns the variables that systemd would set, and that the program must not get. */
export function unsetVariables(service: Service): string[] {
  const { unit, launch } = service;
  const declared = listIn(unit?.properties, 'UnsetEnvironment');
  if (usesUnitVariables(service) || launch.environment === undefined) return declared;
  const variables = variablesOf(service);
  return [...declared, ...OF_USER.filter((name) => !variables.has(name))];
}

/** Returns the settings that give a unit the program's variables. */
function variableSettings(service: Service, files: readonly string[]): string[] {
  const { name, unit } = service;
  const own = variablesOf(service).size > 0 ? [pathsFor(name).variables] : [];
  const declared = usesUnitVariables(service) ? unit : undefined;
  return [
    ...[...own, ...files].map((path) => `EnvironmentFile=${path}`),
    ...listIn(declared?.properties, 'PassEnvironment').map((variable) => `PassEnvironment=${variable}`),
  ];
}

/** Whether the override evaluates any variables. */
export function hasVariables(service: Service, keep: string | undefined): boolean {
  return variableSettings(service, classifyEnvironmentFiles(service, keep).early).length > 0;
}

/** Returns the words that run a further command with the program's variables, and wait for its result. */
function transientUnit(service: Service, files: readonly string[], settings: readonly string[]): string[] {
  const unset = unsetVariables(service).map((variable) => `UnsetEnvironment=${JSON.stringify(variable)}`);
  const properties = [...variableSettings(service, files), ...unset, ...settings];
  return [
    ...['systemd-run', '--quiet', '--collect', '--service-type=oneshot'],
    ...properties.map((property) => `--property=${property}`),
  ];
}

/** Returns the commands, for root, that write the file of `--run-environment`. */
export function evaluationCommands(service: Service, keep: string | undefined): string[][] {
  if (!hasVariables(service, keep)) return [];
  const { early } = classifyEnvironmentFiles(service, keep);
  const { run_environment } = pathsFor(service.name);
  const user = userSetting(service);
  const settings = [
    `UnsetEnvironment=${OF_TRANSIENT_UNIT}`,
    ...(user === '' ? [] : [`User=${user}`]),
    `StandardOutput=file:${run_environment}`,
    'StandardError=journal',
  ];
  return [
    ['install', '-m', '600', '-o', service.launch.user, '/dev/null', run_environment],
    [...transientUnit(service, early, settings), 'env', '-0'],
  ];
}

/**
 * Returns the words that precede a privileged command of the unit, so that it has the program's variables.
 * They refer to variables of the node's unit, in systemd's syntax.
 */
export function privilegedPrefix(service: Service, keep: string | undefined): string[] {
  const { early, late, replicated } = classifyEnvironmentFiles(service, keep);
  const files = [...early, ...late];
  if (variableSettings(service, files).length === 0) return [];
  const directories = DIRECTORY_KINDS.filter((kind) => Boolean(service.unit?.properties[`${kind}Directory`]));
  const inherited = [
    ...(userSetting(service) === '' ? [] : OF_USER),
    ...directories.map((kind) => `${kind.toUpperCase()}_DIRECTORY`),
  ];
  // A new replica lacks these files. With an empty variable, a command such as `chown -R app ${DATA}/` is harmful.
  const conditions = replicated
    .filter((file) => !file.startsWith('-'))
    .map((file) => `ConditionPathExists=${file}`);
  const settings = [`UMask=${service.launch.umask}`, ...conditions];
  return [
    ...transientUnit(service, files, settings).map((word) => word.replaceAll('$', '$$$$')),
    '--same-dir',
    ...inherited.map((name) => `--setenv=${name}=\${${name}}`),
  ];
}
