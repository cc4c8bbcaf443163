import { DEFAULT_RETRY, RETRY_POLICIES, type RetryPolicy } from '../../cluster/program/proxy-retry.js';
import { formatAddress, OptionError, type Address } from '../../index.js';
import type { ProxySettings } from '../../keep/proxy/proxy.js';
import { PROXY_MODES, type ProxyMode } from '../../keep/proxy/router.js';
import { parseSubnet, type Subnet } from '../../keep/proxy/trusted-hosts.js';
import { isLoopback } from '../../net/common/hosts.js';
import type { FlagTable, FlagValues } from './flag.js';
import { webUrl } from './values.js';

/** One `--front-mode`. Without a port it applies to every `--front` that has no mode of its own. */
interface ModeFlag {
  readonly port: number | undefined;
  readonly mode: ProxyMode;
}

const DEFAULT_DRAIN_MS = 10_000;

/** Covers a failover and a slow start. */
const DEFAULT_WAIT_MS = 30_000;

/** `move-program` waits ten minutes for a whole switchover. */
const MAX_DRAIN_MS = 300_000;
const MAX_WAIT_MS = 3_600_000;

export const DEFAULT_PROXY_CONNECTIONS = 10_000;

const PROGRAM_FLAGS = ['--run', '--keep', '--front'];

/** The flags that configure the proxy of a replicated program (docs/guides/proxy.md). */
export const PROXY_FLAGS = {
  frontMode: {
    value: '<[port=]mode>',
    help: `proxy mode: ${PROXY_MODES.join(', ')}; with a port of the program, for that --front only; repeatable`,
    default: 'tcp on a loopback address, otherwise required',
    is_basic: true,
    parse: parseMode,
    is_repeated: true,
    requires: PROGRAM_FLAGS,
    format: ({ port, mode }: ModeFlag) => (port === undefined ? mode : `${port}=${mode}`),
  },
  frontRetry: {
    value: '<requests>',
    help: 'requests that HTTP mode repeats after a crash: reads, or idempotent, which adds PUT and DELETE',
    default: DEFAULT_RETRY,
    parse: parseRetry,
    requires: PROGRAM_FLAGS,
  },
  frontTrust: {
    value: '<cidr>',
    help: "address or network of a load balancer that may report a client's address; repeatable",
    parse: parseTrusted,
    is_repeated: true,
    requires: PROGRAM_FLAGS,
    format: ({ address, prefix }: Subnet) => `${address}/${prefix}`,
  },
  frontAcceptProxy: {
    help: 'require a PROXY protocol header from the --front-trust addresses',
    requires: PROGRAM_FLAGS,
  },
  frontDrainMs: {
    value: '<ms>',
    help: 'time for HTTP requests in progress at a switchover or shutdown',
    default: DEFAULT_DRAIN_MS,
    parse: milliseconds('--front-drain-ms', MAX_DRAIN_MS),
    requires: PROGRAM_FLAGS,
  },
  frontWaitMs: {
    value: '<ms>',
    help: 'time that a client waits for a primary',
    default: `${DEFAULT_WAIT_MS}, or twice --failover-grace-ms if that is longer`,
    parse: milliseconds('--front-wait-ms', MAX_WAIT_MS),
    requires: PROGRAM_FLAGS,
  },
  frontMaxConnections: {
    value: '<count>',
    help: 'limit on proxy connections to this node, if the limit on open files allows it',
    default: DEFAULT_PROXY_CONNECTIONS,
    parse: parseConnections,
  },
  publicUrl: {
    value: '<url>',
    help: 'link to the program in the status',
    default: "this node's first proxy port",
    parse: parsePublicUrl,
    requires: ['--run'],
  },
} as const satisfies FlagTable;

export interface ProxyFlags extends FlagValues<typeof PROXY_FLAGS> {
  readonly front?: readonly { readonly port: number }[];
  readonly failoverGraceMs?: number;
}

function parseConnections(text: string): number {
  if (/^[1-9]\d{0,8}$/.test(text)) return Number(text);
  throw new OptionError(`--front-max-connections: "${text}" is not a positive integer`);
}

function parsePublicUrl(text: string): string {
  const url = webUrl(text);
  if (url?.username === '') return url.href;
  throw new OptionError(`--public-url: "${text}" is not a URL such as https://notes.example.com`);
}

function parseMode(text: string): ModeFlag {
  const [, port, name] = /^(?:(\d{1,5})=)?(.*)$/s.exec(text) ?? [];
  const mode = PROXY_MODES.find((known) => known === name);
  if (mode === undefined) {
    throw new OptionError(
      `--front-mode: "${text}" is not a mode. Use one of ${PROXY_MODES.join(', ')}, or PORT=MODE, such as 8000=http`,
    );
  }
  return { port: port === undefined ? undefined : Number(port), mode };
}

function parseRetry(text: string): RetryPolicy {
  const policy = RETRY_POLICIES.find((known) => known === text);
  if (policy === undefined) {
    throw new OptionError(`--front-retry: "${text}" is not valid. Use ${RETRY_POLICIES.join(' or ')}`);
  }
  return policy;
}

function parseTrusted(text: string): Subnet {
  const subnet = parseSubnet(text);
  if (subnet === undefined) {
    throw new OptionError(
      `--front-trust: "${text}" is not an IP address or network, such as 10.0.0.5 or 10.0.0.0/24`,
    );
  }
  return subnet;
}

function milliseconds(flag: string, max_ms: number): (text: string) => number {
  return (text) => {
    if (!/^[1-9]\d*$/.test(text) || Number(text) > max_ms) {
      throw new OptionError(`${flag}: "${text}" is not an integer from 1 to ${max_ms}`);
    }
    return Number(text);
  };
}

/**
 * Rejects flags that would have no effect. `--front-retry` is accepted in every mode, so that it can stay in a
 * template whose mode is changed.
 */
export function checkProxyFlags(flags: ProxyFlags): void {
  const { front, frontMode = [], frontTrust, frontAcceptProxy } = flags;
  const ports = front?.map(({ port }) => port) ?? [];
  for (const [i, { port }] of frontMode.entries()) {
    if (port !== undefined && !ports.includes(port)) {
      throw new OptionError(
        `--front-mode: ${port} is not a port of the program. Use the port after "=" in --front: ${ports.join(', ')}`,
      );
    }
    if (frontMode.findIndex((other) => other.port === port) < i) {
      throw new OptionError(`--front-mode: two modes are given for ${port ?? 'all ports'}; remove one`);
    }
  }
  if (frontAcceptProxy && frontTrust === undefined) {
    throw new OptionError(
      '--front-accept-proxy: requires --front-trust with the addresses of the load balancers',
    );
  }
  if (frontTrust !== undefined && !frontAcceptProxy && !proxySettings(flags).modes.includes('http')) {
    throw new OptionError('--front-trust: has no effect without --front-mode http or --front-accept-proxy');
  }
}

/** In TCP mode the program cannot tell remote clients from local ones, so only the user can choose that mode. */
export function whyModeIsMissing(
  flags: ProxyFlags & { readonly front?: readonly { readonly listen: Address }[] },
): string | undefined {
  const { modes } = proxySettings(flags);
  const fronts: readonly { readonly listen: Address }[] = flags.front ?? [];
  const open = fronts.filter(({ listen }, front) => modes[front] === undefined && !isLoopback(listen));
  if (open.length === 0) return undefined;
  return (
    `--front: the program would see all clients of ${open.map(({ listen }) => formatAddress(listen)).join(', ')} as localhost, ` +
    'and give them any access that it grants to localhost. ' +
    'If it reads X-Forwarded-For, or grants localhost nothing, add --front-mode http. ' +
    'If it supports the PROXY protocol, add proxy-v1 or proxy-v2. To accept this, add --front-mode tcp'
  );
}

export function proxySettings(flags: ProxyFlags): ProxySettings {
  const modeOf = (port: number | undefined): ProxyMode | undefined =>
    flags.frontMode?.find((one) => one.port === port)?.mode;
  return {
    modes: flags.front?.map(({ port }) => modeOf(port) ?? modeOf(undefined)) ?? [],
    retry: flags.frontRetry,
    trusted: flags.frontTrust ?? [],
    accepts_proxy: flags.frontAcceptProxy === true,
    drain_ms: flags.frontDrainMs ?? DEFAULT_DRAIN_MS,
    wait_ms: flags.frontWaitMs ?? Math.max(DEFAULT_WAIT_MS, 2 * (flags.failoverGraceMs ?? 0)),
  };
}
