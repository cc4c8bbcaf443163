import { describeError } from '../../common/errors.js';
import { libc } from '../../common/linux.js';
import type { Log } from '../../common/logging.js';

const AF_UNIX = 1;
const SOCK_DGRAM = 2;
const SOCK_NONBLOCK = 0o4000;
const SOCK_CLOEXEC = 0o2000000;

/** Watchdog notifications per watchdog timeout. */
const PINGS_PER_TIMEOUT = 3;

/** Notification interval if no watchdog is configured. */
const PING_MS = 10_000;

/** Reports the state of a `Type=notify` service to systemd. */
export interface ServiceManager {
  /** Reports readiness and starts the watchdog notifications (`WatchdogSec`). */
  started(): void;
  stops(): void;
}

/**
 * Returns a notifier if systemd started this process and expects notifications. Removes the variables from
 * the environment so that the application does not inherit them.
 */
export function serviceManager(log: Log, env: NodeJS.ProcessEnv = process.env): ServiceManager | undefined {
  const { NOTIFY_SOCKET, WATCHDOG_USEC, WATCHDOG_PID = `${process.pid}` } = env;
  delete env['NOTIFY_SOCKET'];
  delete env['WATCHDOG_USEC'];
  delete env['WATCHDOG_PID'];
  if (NOTIFY_SOCKET === undefined) return undefined;
  const notify = notifier(NOTIFY_SOCKET, log);
  const limit_ms = WATCHDOG_PID === `${process.pid}` ? Number(WATCHDOG_USEC ?? 0) / 1000 : 0;
  // A send can fail, so each watchdog notification repeats the state. systemd ignores duplicates.
  let state = 'READY=1';
  return {
    started: () => {
      notify(state);
      const ping_ms = limit_ms > 0 ? limit_ms / PINGS_PER_TIMEOUT : PING_MS;
      setInterval(() => notify(`${state}\nWATCHDOG=1`), ping_ms).unref();
    },
    stops: () => {
      state = 'STOPPING=1';
      notify(state);
    },
  };
}

/**
 * Returns a function that sends a datagram to `path`, and logs the first of consecutive failures. Node.js has
 * no Unix datagram sockets, so it calls the C library. The socket stays open, so that a node at its limit of
 * tasks or descriptors is not taken for a hung one.
 */
function notifier(path: string, log: Log): (states: string) => void {
  // A `struct sockaddr_un`. A leading @ denotes the abstract namespace.
  const address = Buffer.concat([Buffer.from([AF_UNIX, 0]), Buffer.from(path.replace(/^@/, '\0'))]);
  let fd: number | undefined;
  let is_failing = false;
  return (states) => {
    const data = Buffer.from(states);
    try {
      fd ??= libc.socket(AF_UNIX, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
      libc.sendto(fd, data, data.length, 0, address, address.length);
      is_failing = false;
    } catch (error) {
      const text = `cannot notify systemd at ${path}: ${describeError(error)}; retrying`;
      if (!is_failing) log('warn', 'service-manager', text);
      is_failing = true;
    }
  };
}
