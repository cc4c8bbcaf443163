import { OptionError } from '../../index.js';
import type { ProxyPorts } from '../../keep/program-manager.js';
import {
  DEFAULT_STOP_TIMEOUT_MS,
  type HttpCheck,
  type Supervision,
} from '../../keep/program/process/supervision.js';
import { DEFAULT_START_TIMEOUT_MS } from '../../options/options.js';
import { givenFlags, type FlagTable, type FlagValues } from './flag.js';
import { webUrl, wholeNumber } from './values.js';

/** With these, a program that hangs is restarted after about 20 s. */
const DEFAULT_INTERVAL_MS = 2_000;
const DEFAULT_TIMEOUT_MS = 5_000;
const DEFAULT_FAILURES = 3;

/** The lower bound catches a value that was meant as seconds. */
const duration = wholeNumber(100, 3_600_000);
const MAX_FAILURES = 1_000;

const LOOPBACK = /^(localhost|127(\.\d+){3}|\[::1\])$/;

/** Eleven days, for a user who wants no limit. */
const MAX_START_TIMEOUT_MS = 999_999_999;

/** The flags that control how a node starts, checks and stops the program of `--run`. */
export const SUPERVISION_FLAGS = {
  runEnvironment: {
    value: '<file>',
    help: 'variables for the program and its commands, but not for the node, in the format of "env -0"',
    requires: ['--run'],
    is_start_only: true,
  },
  environmentFile: {
    value: '<file>',
    help: "variables in systemd's format, read on the primary before each start of the program; -FILE may be missing; repeatable",
    parse: readEnvironmentPath,
    is_repeated: true,
    requires: ['--run'],
    is_start_only: true,
  },
  preStart: {
    value: '<command>',
    help: 'command that must succeed on the primary before each start of the program, such as a migration',
    requires: ['--run'],
  },
  programPortBlocked: {
    help: 'allow the program to listen beyond loopback, because a firewall or a container keeps other machines from its port',
    requires: ['--run'],
  },
  healthUrl: {
    value: '<url>',
    help: "health check: a path on the program's first port, or a loopback URL; passes with a status below 400",
    parse: readHealthUrl,
    requires: ['--run'],
  },
  healthHost: {
    value: '<name>',
    help: 'Host header for --health-url, if the program accepts only its public name',
    parse: readHost,
    requires: ['--run'],
  },
  healthCommand: {
    value: '<command>',
    help: 'health check: a command that passes with exit code 0',
    requires: ['--run'],
  },
  healthIntervalMs: {
    value: '<ms>',
    help: 'time between health checks',
    default: DEFAULT_INTERVAL_MS,
    parse: duration,
    requires: ['--run'],
  },
  healthTimeoutMs: {
    value: '<ms>',
    help: 'time after which a health check fails',
    default: DEFAULT_TIMEOUT_MS,
    parse: duration,
    requires: ['--run'],
  },
  healthFailures: {
    value: '<count>',
    help: 'consecutive failed health checks that cause a restart or failover',
    default: DEFAULT_FAILURES,
    parse: wholeNumber(1, MAX_FAILURES),
    requires: ['--run'],
  },
  startTimeoutMs: {
    value: '<n>',
    help:
      'time for a program to become ready or write to its database before failover, or for an application to ' +
      'make progress in any step before it is restarted',
    default: DEFAULT_START_TIMEOUT_MS,
    parse: wholeNumber(1, MAX_START_TIMEOUT_MS),
    sets: 'start_timeout_ms',
  },
  stopTimeoutMs: {
    value: '<ms>',
    help: 'time for the program to exit after SIGTERM before it is killed',
    default: DEFAULT_STOP_TIMEOUT_MS,
    parse: duration,
    requires: ['--run'],
  },
} as const satisfies FlagTable;

export type SupervisionFlags = FlagValues<typeof SUPERVISION_FLAGS>;

interface Flags extends SupervisionFlags {
  readonly run?: string;
  readonly front?: readonly ProxyPorts[];
  readonly publicUrl?: string;
}

function readEnvironmentPath(text: string): string {
  if (/^-?\//.test(text)) return text;
  throw new OptionError(`--environment-file: "${text}" is not an absolute path such as /srv/notes/data/.env`);
}

function readHealthUrl(text: string): string {
  if (text.startsWith('/')) return text;
  const url = webUrl(text);
  if (url === undefined || url.username !== '') {
    throw new OptionError(
      `--health-url: "${text}" is not a path or URL such as /healthz or http://127.0.0.1:8000/healthz`,
    );
  }
  if (!LOOPBACK.test(url.hostname)) {
    throw new OptionError(
      `--health-url: the check must reach the program on this machine, not ${url.hostname}. ` +
        `Use the path ${url.pathname}, and --health-host if the program needs that name`,
    );
  }
  return text;
}

function readHost(text: string): string {
  if (/^[\w.:[\]-]+$/.test(text)) return text;
  throw new OptionError(`--health-host: "${text}" is not a host name such as notes.example.com`);
}

/** Returns the stop timeout, or 0 without a program. */
export function programStop_ms({ run, stopTimeoutMs = DEFAULT_STOP_TIMEOUT_MS }: Flags): number {
  return run === undefined ? 0 : stopTimeoutMs;
}

/** Rejects flags that would have no effect. */
export function checkSupervisionFlags(flags: Flags): void {
  const { front, healthUrl, healthHost, healthCommand } = flags;
  const names = givenFlags(SUPERVISION_FLAGS, flags).map(({ name }) => name);
  if (healthUrl !== undefined && healthCommand !== undefined) {
    throw new OptionError('--health-command: cannot be combined with --health-url; use one health check');
  }
  if (healthHost !== undefined && healthUrl === undefined) {
    throw new OptionError('--health-host: requires --health-url');
  }
  const setting = names.find((name) => name.startsWith('--health-'));
  if (setting !== undefined && (healthUrl ?? healthCommand) === undefined) {
    throw new OptionError(`${setting}: requires --health-url or --health-command`);
  }
  const { port } = httpCheck(flags) ?? {};
  const proxy = front?.find(({ listen }) => Number(listen.port) === port);
  if (proxy !== undefined) {
    throw new OptionError(
      `--health-url: port ${port} is the proxy, which admits no request until the check passes. ` +
        `Use the program's port, ${proxy.port}`,
    );
  }
}

function httpCheck(
  { healthUrl, healthHost, front }: Flags,
  modes: readonly (string | undefined)[] = [],
): HttpCheck | undefined {
  if (healthUrl === undefined || front?.[0] === undefined) return undefined;
  const url = new URL(
    healthUrl.startsWith('/') ? `http://localhost:${front[0].port}${healthUrl}` : healthUrl,
  );
  const is_tls = url.protocol === 'https:';
  const port = Number(url.port || (is_tls ? 443 : 80));
  const mode = modes[front.findIndex((one) => one.port === port)];
  return {
    type: 'http',
    is_tls,
    host: url.hostname === 'localhost' ? undefined : url.hostname.replaceAll(/[[\]]/g, ''),
    port,
    proxy_version: mode === 'proxy-v1' ? 1 : mode === 'proxy-v2' ? 2 : undefined,
    path: url.pathname + url.search,
    host_header: healthHost,
  };
}

/** `modes` has the `--front-mode` of each `--front`. */
export function supervisionFrom(flags: Flags, modes: readonly (string | undefined)[] = []): Supervision {
  const { healthCommand: command, stopTimeoutMs = DEFAULT_STOP_TIMEOUT_MS } = flags;
  const target = command === undefined ? httpCheck(flags, modes) : ({ type: 'command', command } as const);
  return {
    stop_timeout_ms: stopTimeoutMs,
    pre_start: flags.preStart,
    environment_files: flags.environmentFile,
    is_port_blocked: flags.programPortBlocked,
    public_url: flags.publicUrl,
    health: target && {
      target,
      interval_ms: flags.healthIntervalMs ?? DEFAULT_INTERVAL_MS,
      timeout_ms: flags.healthTimeoutMs ?? DEFAULT_TIMEOUT_MS,
      failures: flags.healthFailures ?? DEFAULT_FAILURES,
    },
  };
}
