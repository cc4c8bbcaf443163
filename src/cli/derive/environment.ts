/** Selects the program's variables for a private file. Any value may be a secret, so none is ever printed. */
import type { Service } from './service.js';

/** Variables that describe one login or one run of a unit. */
const TRANSIENT =
  /^(_|PWD|OLDPWD|SHLVL|TERM|DISPLAY|LS_COLORS|MAIL|STY|TMUX\w*|SSH_(AUTH_SOCK|AGENT_PID|CLIENT|CONNECTION|TTY)|SUDO_\w+|XDG_(SESSION_\w+|RUNTIME_DIR)|DBUS_SESSION_BUS_ADDRESS|INVOCATION_ID|JOURNAL_STREAM|NOTIFY_SOCKET|MAINPID|PIDFILE|SYSTEMD_EXEC_PID|WATCHDOG_(PID|USEC)|MEMORY_PRESSURE_\w+|CREDENTIALS_DIRECTORY)$/;

export function variablesOf({ launch }: Service): Map<string, string> {
  const variables = new Map<string, string>();
  for (const assignment of launch.environment ?? []) {
    // systemd accepts no other names, and those of paxosd would configure the node.
    const [, name, value = ''] = /^(?!PAXOSD_)([A-Za-z_]\w*)=(.*)$/s.exec(assignment) ?? [];
    if (name !== undefined && (launch.is_from_unit || !TRANSIENT.test(name))) variables.set(name, value);
  }
  return variables;
}

/** Returns the text for systemd's `EnvironmentFile`. */
export function environmentFile(variables: ReadonlyMap<string, string>): string {
  return [...variables]
    .map(([name, value]) => `${name}="${value.replaceAll(/["\\`$]/g, '\\$&')}"\n`)
    .join('');
}
