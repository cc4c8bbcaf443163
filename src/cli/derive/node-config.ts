/**
 * Generates the YAML file. A setting that could not be determined has no value, which `paxosd start` rejects.
 */
import { formatAddress, type Address } from '../../index.js';
import type { ProxyPorts } from '../../keep/program-manager.js';
import { isLoopback } from '../../net/common/hosts.js';
import { readFront } from '../arguments/keep-flags.js';
import { joinWords } from '../../process/shell-words.js';
import { REPLACEABLE } from '../config/config-file.js';
import { caveatsOf } from './caveats.js';
import { pidFilesIn, type DataDirectory } from './data-directory.js';
import { classifyEnvironmentFiles } from './environment-files.js';
import { hasVariables } from './environment.js';
import { comment, pathsFor, section, type DerivedFile } from './files.js';
import { allocatePort, proxiedPorts, type ProxiedPort } from './ports.js';
import { preparationOf, preStartCommand } from './preparation.js';
import { HIDDEN, redactCommand } from './redaction.js';
import type { Service } from './service.js';
import { undecidedSettings, type Decision } from './unit-settings.js';

const DEFAULT_NODE_PORT = 7001;

/** As in the manual, where the node on port 7001 has its status page on 8001. */
const HTTP_PORT_OFFSET = 1_000;

export interface NodeConfig extends DerivedFile {
  /** The settings that the user must fill in. */
  readonly missing: readonly Setting[];
}

export interface Setting {
  readonly name: string;
  readonly evidence: string;
  readonly value?: string | readonly string[];
  /** Replaces the value in the printed file. */
  readonly shown?: string;
  /** Whether another line of the file may set it again. */
  readonly is_replaceable?: true;
}

/** `join` starts with this machine, or is empty. The settings in `typed` take the place of derived ones. */
export async function nodeConfig(
  service: Service,
  data: DataDirectory,
  join: readonly Address[],
  probes: boolean,
  typed: readonly Setting[] = [],
): Promise<NodeConfig> {
  const { name, main, unit } = service;
  const used = takenPorts(main.used_ports, join, typed);
  const cluster = clusterSettings(name, join, used);
  const fronts = valuesOf(typed, 'front');
  const isProxied = (port: number): boolean =>
    fronts.length === 0 || fronts.some((one) => one.endsWith(`=${port}`));
  const listeners = main.listeners.filter(({ port }) => isProxied(port));
  const needs_probe = probes && valuesOf(typed, 'front-mode').length === 0;
  const derived = [
    runSetting(service),
    ...environmentSettings(service, data.chosen?.path),
    ...lateFileSettings(service, data.chosen?.path),
    ...preStartSettings(service),
    ...keepSettings(data, main.pid),
    ...proxySettings(await proxiedPorts({ ...main, listeners }, used, needs_probe), fronts.map(readFront)),
  ];
  const header = [
    comment(
      `Derived from ${unit?.id ?? `process ${main.pid}`}. Check these points before you start the node:`,
    ),
    ...undecidedSettings(service, data.chosen?.path).map(decisionComment),
    ...caveatsOf(service, data.chosen?.path).map((caveat) => comment(caveat, '- ')),
  ].join('\n');
  return configFile(name, header, withTyped(derived, typed), cluster);
}

/** Returns the file for a program or an application whose settings were all typed. */
export function newConfig(
  name: string,
  join: readonly Address[],
  typed: readonly Setting[],
  used_ports: readonly number[],
): NodeConfig {
  const header = comment(
    `The settings of paxosd@${name}, which are the same on all machines. "paxosd config template" lists the others.`,
  );
  return configFile(name, header, typed, clusterSettings(name, join, takenPorts(used_ports, join, typed)));
}

function configFile(
  name: string,
  header: string,
  program: readonly Setting[],
  cluster: readonly Setting[],
): NodeConfig {
  const settings = [...program, ...cluster];
  return {
    path: pathsFor(name).config,
    // The command may have secret arguments. The unit gives the file to the program's group.
    mode: 0o640,
    text: `${header}\n${settings.map((one) => format(one, one.value)).join('')}`,
    shown: `${header}\n${settings.map((one) => format(one, one.shown ?? one.value)).join('')}`,
    missing: settings.filter(({ value }) => value === undefined),
  };
}

function valuesOf(settings: readonly Setting[], name: string): string[] {
  return settings.flatMap((one) => (one.name === name ? (one.value ?? []) : []));
}

function withTyped(derived: readonly Setting[], typed: readonly Setting[]): Setting[] {
  const merged = derived.map((one) => {
    const other = typed.find(({ name }) => name === one.name);
    if (other?.name !== 'keep-ignore') return other ?? one;
    const value = valuesOf([one, other], 'keep-ignore');
    return { name: one.name, value, evidence: `${one.evidence} The others are from --keep-ignore.` };
  });
  return [...merged, ...typed.filter(({ name }) => !derived.some((one) => one.name === name))];
}

/** Returns the ports that the status page and a derived proxy must avoid. */
function takenPorts(
  used_ports: readonly number[],
  join: readonly Address[],
  typed: readonly Setting[],
): Set<number> {
  const front_ports = valuesOf(typed, 'front').flatMap((front) => /(\d+)=(\d+)$/.exec(front)?.slice(1) ?? []);
  return new Set([...used_ports, ...[...join.map(({ port }) => port), ...front_ports].map(Number)]);
}

function clusterSettings(name: string, join: readonly Address[], used: Set<number>): Setting[] {
  const paths = pathsFor(name);
  const node_port = Number(join[0]?.port ?? DEFAULT_NODE_PORT);
  return [
    joinSetting(join),
    {
      name: 'http',
      value: `0.0.0.0:${allocatePort(node_port + HTTP_PORT_OFFSET, used)}`,
      evidence: 'The status page and health checks, on a port that is free here.',
    },
    { name: 'key', value: paths.key, evidence: '"paxosd init --bootstrap" creates the cluster key.' },
    { name: 'data-dir', value: paths.data, evidence: `The StateDirectory of paxosd@${name}.` },
    { name: 'log-format', value: 'pretty', evidence: 'Text for journalctl. A log collector may need json.' },
  ];
}

function format({ name, evidence, is_replaceable }: Setting, value: Setting['value']): string {
  if (value === undefined) return section(`FILL IN. ${evidence}`, `${name}:`);
  const text = typeof value === 'string' ? scalar(value) : `[${value.map(scalar).join(', ')}]`;
  return section(evidence, `${name}: ${text}${is_replaceable ? ` # ${REPLACEABLE}` : ''}`);
}

/** A JSON string is a valid YAML scalar. The file's reader refuses invisible characters unless they are escaped. */
function scalar(text: string): string {
  if (/^[\w/][\w/.=:<> -]*$/.test(text) && !/: |[: ]$/.test(text)) return text;
  const escape = (character: string): string => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`;
  return JSON.stringify(text).replaceAll(/[\u007F-\u00A0\u200B\u2028\u2029\u202F\uFEFF]/g, escape);
}

function runSetting({ main, launch }: Service): Setting {
  const { command, source, is_from_unit } = launch;
  if (command === undefined) {
    const evidence =
      `The command line of ${source} does not name its executable. ` +
      'It was overwritten, or the executable was replaced.';
    return { name: 'run', evidence };
  }
  const shown = redactCommand(command, main);
  const origin = `${is_from_unit ? 'ExecStart' : 'The command line'} of ${source}.`;
  return { name: 'run', evidence: origin + redactionNote(shown), value: joinWords(command), shown };
}

function environmentSettings(service: Service, keep: string | undefined): Setting[] {
  if (!hasVariables(service, keep)) return [];
  const evidence = "The program's variables. The override writes this file before each start of the node.";
  return [{ name: 'run-environment', value: pathsFor(service.name).run_environment, evidence }];
}

function lateFileSettings(service: Service, keep: string | undefined): Setting[] {
  const { late: value } = classifyEnvironmentFiles(service, keep);
  const evidence =
    `EnvironmentFile of ${service.unit?.id}. Replication or "pre-start" can change these files, so the primary ` +
    'reads them before each start of the program.';
  return value.length === 0 ? [] : [{ name: 'environment-file', value, evidence }];
}

function redactionNote(shown: string): string {
  return shown.includes(HIDDEN)
    ? ' Arguments that could be secrets are in the file, but are not printed.'
    : '';
}

/**
 * The node must accept the file, because scripts for 0.7.0 start it unedited, and many programs run without the
 * setting.
 */
function decisionComment({ name, reason }: Decision): string {
  return comment(`DECIDE: ${name} was not carried over. ${reason}. Then delete this comment.`, '- ');
}

/** Returns the settings of the unit whose `decisionComment` is still in a file. */
export function openDecisions(text: string): string[] {
  return [...text.matchAll(/^# - DECIDE: (\w+)/gm)].map(([, name = '']) => name);
}

function preStartSettings(service: Service): Setting[] {
  const commands = preparationOf(service).before_program;
  if (commands.length === 0) return [];
  const shown = commands.map(({ words }) => redactCommand(words, service.main)).join(' && ');
  const origin = `ExecStartPre of ${service.unit?.id}. It runs on the primary, before each start of the program.`;
  return [
    {
      name: 'pre-start',
      evidence: origin + redactionNote(shown),
      value: preStartCommand(commands),
      shown,
      is_replaceable: true,
    },
  ];
}

function keepSettings({ chosen, candidates }: DataDirectory, pid: number): Setting[] {
  if (chosen === undefined) {
    const listed = candidates.map(({ path, evidence }) => `${path}/ (${evidence})`).join(', ') || 'none';
    const evidence = `One directory that has all of the program's data, and no other program's. Candidates: ${listed}.`;
    return [{ name: 'keep', evidence }];
  }
  const keep = {
    name: 'keep',
    value: `${chosen.path}/`,
    evidence: `The data directory: ${chosen.evidence}.`,
  };
  const value = pidFilesIn(chosen.path, pid).map((name) => `/${name}`);
  const evidence = `Contains the pid ${pid}, which has no meaning on another machine.`;
  return value.length === 0 ? [keep] : [keep, { name: 'keep-ignore', value, evidence }];
}

/** `typed` are the values of `--front`, if the user has given any. */
function proxySettings(ports: readonly ProxiedPort[], typed: readonly ProxyPorts[]): Setting[] {
  if (ports.length === 0) {
    const evidence =
      'HOST:PROXY_PORT=PROGRAM_PORT. The program has no TCP port that is reachable on loopback.';
    return [{ name: 'front', evidence }];
  }
  const front = {
    name: 'front',
    value: ports.map(({ port, proxy_port }) => `127.0.0.1:${proxy_port}=${port}`),
    evidence:
      `The program listens on TCP port ${ports.map(({ port }) => port).join(', ')}. For remote clients, change ` +
      '127.0.0.1 to 0.0.0.0, but only if the program authenticates local connections: every client appears as one.' +
      (ports.some(({ is_http }) => is_http === undefined)
        ? ' --probe tests for HTTP, with which a switchover fails no request.'
        : ''),
  };
  const isOpenTcp = ({ listen, port }: ProxyPorts): boolean =>
    !isLoopback(listen) && ports.some((one) => one.port === port && one.is_http !== true);
  const open = typed.find(isOpenTcp);
  if (open !== undefined) {
    const evidence =
      `Port ${open.port} did not serve plain HTTP. In the mode tcp, the program sees all clients as localhost, and ` +
      'gives them any access that it grants to localhost. The modes proxy-v1 and proxy-v2 pass on their addresses.';
    return [front, { name: 'front-mode', evidence }];
  }
  // Only the user chooses tcp. On loopback it is the default, and at another address the node then asks for it.
  const http_ports = ports.filter(({ is_http }) => is_http === true).map(({ port }) => port);
  if (http_ports.length === 0) return [front];
  const mode = {
    name: 'front-mode',
    value: http_ports.map((port) => `${port}=http`),
    evidence:
      `In the probe, port ${http_ports.join(', ')} served HTTP. Unless the program reads X-Forwarded-For, it sees all ` +
      'clients as localhost, and gives them any access that it grants to localhost.',
  };
  return [front, mode];
}

function joinSetting(join: readonly Address[]): Setting {
  if (join.length === 0) {
    return { name: 'join', evidence: 'The HOST:PORT of each node, with this machine first. Or pass --join.' };
  }
  const evidence = 'From --join. The first machine creates the cluster, with its data.';
  return { name: 'join', value: join.map(formatAddress), evidence };
}
