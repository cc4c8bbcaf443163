/**
 * Classifies the settings of a unit. Each is translated into the generated files, copied to the override,
 * omitted because the program starts without it, or left to the user's decision.
 *
 * The decision is the default, so a setting that is not listed here, such as one of a later systemd, is never
 * dropped silently. A dropped setting can go unnoticed until a failover: its effect, such as a directory in
 * /run, often lasts until the next reboot.
 */
import { isWithin } from '../../keep/fs/paths.js';
import { preparationOf } from './preparation.js';
import type { Service } from './service.js';
import type { Assignment } from './unit-file.js';
import { declaredIn, listIn, type Unit } from './unit.js';

/** The restrictions that the template enables, and that `no` disables. */
export const SANDBOX_SWITCHES = [
  'NoNewPrivileges',
  'LockPersonality',
  'PrivateDevices',
  'PrivateTmp',
  'PrivateUsers',
  'ProtectClock',
  'ProtectControlGroups',
  'ProtectHome',
  'ProtectHostname',
  'ProtectKernelLogs',
  'ProtectKernelModules',
  'ProtectKernelTunables',
  'ProtectSystem',
  'RemoveIPC',
  'RestrictNamespaces',
  'RestrictRealtime',
  'RestrictSUIDSGID',
];

/** The template's filters, with what each must allow for the node. */
export const SANDBOX_FILTERS: Readonly<Record<string, string>> = {
  RestrictAddressFamilies: 'AF_INET AF_INET6 AF_UNIX AF_NETLINK',
  SystemCallArchitectures: 'native',
  SystemCallFilter: '@system-service mincore',
};

/** Matches whole names. The lists are separated by white space, and `*` matches any letters. */
function names(...lists: readonly string[]): RegExp {
  const patterns = lists.flatMap((list) => list.trim().split(/\s+/));
  return new RegExp(`^(${patterns.join('|').replaceAll('*', '\\w*')})$`);
}

/** Settings that the generated files express, or whose job the node takes over. */
const TRANSLATED = names(
  'Description Documentation WantedBy Alias Type ExecStart ExecStartPre PermissionsStartOnly PIDFile Restart RestartSec',
  'User Group UMask WorkingDirectory Environment EnvironmentFile LimitNOFILE StateDirectory StateDirectoryMode',
  'ReadWritePaths ReadWriteDirectories CapabilityBoundingSet PassEnvironment UnsetEnvironment',
  ...SANDBOX_SWITCHES,
  ...Object.keys(SANDBOX_FILTERS),
);

const CONDITIONS = names('Condition* Assert*');

const COPIED_TO_UNIT = names(
  'Requires Requisite Wants BindsTo Upholds Conflicts After RequiresMountsFor WantsMountsFor Condition* Assert*',
);

const COPIED_TO_SERVICE = names(
  'SupplementaryGroups AmbientCapabilities SecureBits KeyringMode DeviceAllow Delegate',
  'RuntimeDirectory* LogsDirectory* CacheDirectory* ConfigurationDirectory*',
  'LimitMEMLOCK LimitMSGQUEUE LimitNICE LimitRTPRIO LimitSTACK LimitSIGPENDING LimitNPROC TasksMax',
);

/** The translated settings that belong in another section than `Service`. */
const DESCRIPTIVE = names('Description Documentation WantedBy Alias');

/**
 * Whether systemd applies an assignment. It ignores one in the wrong section. That matters only for the
 * settings that are carried over, so any other is assumed to apply.
 */
export function isApplied({ name, section }: Assignment): boolean {
  if (COPIED_TO_UNIT.test(name)) return section === 'Unit';
  const is_of_service = COPIED_TO_SERVICE.test(name) || (TRANSLATED.test(name) && !DESCRIPTIVE.test(name));
  return is_of_service ? section === 'Service' : ['Unit', 'Service', 'Install'].includes(section);
}

/** The node's own threads count towards these, so a value below `MIN_TASKS` is a restriction to omit. */
const TASK_LIMITS = names('LimitSIGPENDING LimitNPROC TasksMax');
const MIN_TASKS = 1_024;

const NOT_NEEDED_TO_START = names(
  // Relations that affect only other units, and the installation.
  'Before PartOf Propagates* *PropagatedFrom OnFailure* OnSuccess* DefaultDependencies IgnoreOnIsolate RefuseManual*',
  'StopWhenUnneeded CollectMode SourcePath RequiredBy UpheldBy Also DefaultInstance',
  // Supervision. The node's own start timeout doubles until the program starts within it.
  'Timeout* Job* StartLimit* Restart* *Action *ActionExitStatus RebootArgument SuccessExitStatus RemainAfterExit ExitType',
  'GuessMainPID NotifyAccess Watchdog* RuntimeMaxSec BusName NonBlocking FileDescriptorStore* *OOM*',
  // Reloading and stopping. A program must also start after SIGKILL.
  'ExecReload ReloadSignal ExecStop KillMode *KillSignal SendSIG* IgnoreSIGPIPE',
  // Logging.
  'StandardOutput StandardError Syslog* LogLevelMax LogRateLimit* LogExtraFields LogNamespace LogFilterPatterns',
  // Priorities, and limits whose default is no limit.
  'Nice Slice CPU* IO* BlockIO* Startup* Allowed* NUMA* Memory* *Accounting TimerSlackNSec CoredumpFilter',
  'LimitCPU LimitFSIZE LimitDATA LimitCORE LimitRSS LimitAS LimitLOCKS LimitRTTIME',
  // Restrictions. A unit that enables DynamicUser or PrivateNetwork is refused earlier.
  'ReadOnlyPaths ReadOnlyDirectories Inaccessible* ExecPaths NoExecPaths ProtectProc ProcSubset PrivateMounts PrivateIPC',
  'DevicePolicy IPAddress* SocketBind* Restrict* SystemCallErrorNumber SystemCallLog DynamicUser PrivateNetwork',
);

/** Specifiers that have another value in the node's unit, and that `readUnit` does not expand. */
const UNIT_SPECIFIER = /%[dfjJPyY]/;

const NO_EQUIVALENT =
  "paxosd has no equivalent, and cannot tell whether the program needs it. If it does, add it to the node's unit";

const REASONS: Readonly<Record<string, string>> = {
  ExecCondition: 'The node runs no such check. If the program needs it, make it a part of "pre-start"',
  ExecStartPost:
    'The node runs no command after the start. If the program needs it, make "run" a script that runs both',
  ExecStopPost:
    'The node runs no command after the program exits. If the next start needs it, make it a part of "pre-start"',
};

export interface Decision {
  readonly name: string;
  /** Why the setting was not carried over, and how to replace it. */
  readonly reason: string;
}

/** Returns the settings that the start may depend on, and that the generated files cannot reproduce. */
export function undecidedSettings(service: Service, keep: string | undefined): Decision[] {
  const { unit } = service;
  if (unit === undefined) return [];
  return declaredIn(unit).flatMap((name) => {
    const reason = whyUndecided(name, service, unit, keep);
    return reason === undefined ? [] : [{ name, reason }];
  });
}

function whyUndecided(
  name: string,
  service: Service,
  unit: Unit,
  keep: string | undefined,
): string | undefined {
  const values = valuesOf(unit, name);
  if (values.length === 0) return undefined;
  if (name === 'ExecStart') return whyPrivileged(service, unit) ?? whyLauncherMatters(service, unit);
  if (name === 'ExecStartPre') return preparationOf(service).problem;
  if (name === 'StandardInput' && values.at(-1) === 'null') return undefined;
  if (TRANSLATED.test(name) || NOT_NEEDED_TO_START.test(name)) return undefined;
  if (!COPIED_TO_UNIT.test(name) && !COPIED_TO_SERVICE.test(name)) return REASONS[name] ?? NO_EQUIVALENT;
  return whyNotCopied(name, values, keep);
}

/** Returns the values that are in effect. An empty assignment cancels the earlier ones. */
function valuesOf({ assignments }: Unit, name: string): string[] {
  const values = assignments.filter((one) => one.name === name).map(({ value }) => value);
  return values.slice(values.lastIndexOf('') + 1);
}

function whyPrivileged({ launch }: Service, { is_privileged }: Unit): string | undefined {
  if (is_privileged !== true || !launch.is_from_unit) return undefined;
  return (
    `Its prefix starts the program as root, but the node starts it as ${launch.user}, in its sandbox. ` +
    "If it needs more privileges, grant them in the node's unit"
  );
}

function whyLauncherMatters({ launch }: Service, { command: [launcher = ''] }: Unit): string | undefined {
  if (launch.command === undefined || launch.command.includes(launcher)) return undefined;
  return (
    `The unit starts ${launcher}, but "run" is the process that this has left running. If ${launcher} prepares ` +
    'anything that a reboot removes, such as a directory in /run, do that in "pre-start"'
  );
}

function whyNotCopied(name: string, values: readonly string[], keep: string | undefined): string | undefined {
  if (values.some((value) => UNIT_SPECIFIER.test(value.replaceAll('%%', '')))) {
    return "It has a specifier whose value differs in the node's unit. Add it to that unit with the value written out";
  }
  const isData = (value: string): boolean =>
    keep !== undefined && isWithin(value.replace(/^[|!\s]+/, ''), keep);
  if (CONDITIONS.test(name) && values.some(isData)) {
    return 'It tests the data, which a new replica lacks. If the program needs the test, make it a part of "pre-start"';
  }
  return undefined;
}

function isLowTaskLimit(unit: Unit, name: string): boolean {
  return TASK_LIMITS.test(name) && Number(unit.properties[name]) < MIN_TASKS;
}

/** Returns the assignments that the override repeats, for each of its sections. */
export function copiedSettings(
  unit: Unit | undefined,
  keep: string | undefined,
): Record<'unit' | 'service', Assignment[]> {
  if (unit === undefined) return { unit: [], service: [] };
  const copyable = unit.assignments.filter(
    ({ name }) => !isLowTaskLimit(unit, name) && whyNotCopied(name, valuesOf(unit, name), keep) === undefined,
  );
  return {
    unit: [...copyable.filter(({ name }) => COPIED_TO_UNIT.test(name)), ...linkedDependencies(unit)],
    service: copyable.filter(({ name }) => COPIED_TO_SERVICE.test(name)),
  };
}

/** A link in a directory such as `NAME.service.wants` adds a dependency that no file of the unit declares. */
function linkedDependencies(unit: Unit): Assignment[] {
  return ['Requires', 'Wants'].flatMap((name) => {
    const declared = valuesOf(unit, name).flatMap((value) => value.split(/\s+/));
    return listIn(unit.properties, name)
      .filter((other) => other.endsWith('.service') && !declared.includes(other))
      .map((value) => ({ name, value, section: 'Unit' }));
  });
}

/** Returns the names of the settings that the generated files omit, because the program starts without them. */
export function omittedSettings(unit: Unit): string[] {
  return declaredIn(unit).filter(
    (name) => !TRANSLATED.test(name) && (NOT_NEEDED_TO_START.test(name) || isLowTaskLimit(unit, name)),
  );
}
