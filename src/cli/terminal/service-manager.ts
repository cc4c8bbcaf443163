import { spawn } from 'node:child_process';
import type { Log } from '../../index.js';

/**
 * Forwards each input line to systemd-notify, because Node.js cannot open the Unix datagram socket that
 * systemd listens on. An idle shell costs little and avoids forking the node for each notification.
 */
const NOTIFY_SCRIPT = `command -v systemd-notify >/dev/null || exit 127
while read -r states; do systemd-notify $states; done`;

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
  const notifier = spawn('/bin/sh', ['-c', NOTIFY_SCRIPT], {
    env: { PATH: env['PATH'], NOTIFY_SOCKET },
    stdio: ['pipe', 'ignore', 'ignore'],
  });
  const warn = (why: string): void => log('warn', 'service-manager', `cannot notify systemd: ${why}`);
  notifier.once('error', (error) => warn(error.message));
  notifier.once('exit', (code) => {
    if (code === 127) warn('systemd-notify not found; use Type=exec without WatchdogSec in the unit');
  });
  notifier.stdin.on('error', () => undefined);
  // The shell exits with this process and must not keep it alive.
  notifier.unref();
  const limit_ms = WATCHDOG_PID === `${process.pid}` ? Number(WATCHDOG_USEC ?? 0) / 1000 : 0;
  // systemd before 246 drops a notification whose sender has already exited, as systemd-notify may have. Each
  // watchdog notification therefore repeats the state; duplicates are ignored.
  let state = 'READY=1';
  const notify = (states: string): unknown => notifier.stdin.writable && notifier.stdin.write(`${states}\n`);
  return {
    started: () => {
      notify(state);
      const ping_ms = limit_ms > 0 ? limit_ms / PINGS_PER_TIMEOUT : PING_MS;
      setInterval(() => notify(`${state} WATCHDOG=1`), ping_ms).unref();
    },
    stops: () => {
      state = 'STOPPING=1';
      notify(state);
    },
  };
}
