/** The names of systemd's settings, by their treatment in `unit-settings.ts`. */
import type { Assignment } from './unit-file.js';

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
export const TRANSLATED = names(
  'Description Documentation WantedBy Alias Type ExecStart ExecStartPre PermissionsStartOnly PIDFile Restart RestartSec',
  'User Group UMask WorkingDirectory Environment EnvironmentFile LimitNOFILE StateDirectory StateDirectoryMode',
  'ReadWritePaths ReadWriteDirectories CapabilityBoundingSet PassEnvironment UnsetEnvironment',
  ...SANDBOX_SWITCHES,
  ...Object.keys(SANDBOX_FILTERS),
);

export const CONDITIONS = names('Condition* Assert*');

export const COPIED_TO_UNIT = names(
  'Requires Requisite Wants BindsTo Upholds Conflicts After RequiresMountsFor WantsMountsFor Condition* Assert*',
);

export const COPIED_TO_SERVICE = names(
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
export const TASK_LIMITS = names('LimitSIGPENDING LimitNPROC TasksMax');
export const MIN_TASKS = 1_024;

export const NOT_NEEDED_TO_START = names(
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
