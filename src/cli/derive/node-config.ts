/**
 * Generates the YAML file. A setting that could not be determined has no value, which `paxosd start` rejects.
 */
import { formatAddress, type Address } from '../../index.js';
import { joinWords } from '../../process/shell-words.js';
import { caveatsOf } from './caveats.js';
import { pidFilesIn, type DataDirectory } from './data-directory.js';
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
  /** The names of the settings that the user must fill in. */
  readonly missing: readonly string[];
}

interface Setting {
  readonly name: string;
  readonly evidence: string;
  readonly value?: string | readonly string[];
  /** Replaces the value in the printed file. */
  readonly shown?: string;
}

/** `join` starts with this machine, or is empty. */
export async function nodeConfig(
  service: Service,
  data: DataDirectory,
  join: readonly Address[],
  probes: boolean,
): Promise<NodeConfig> {
  const { name, main, unit } = service;
  const paths = pathsFor(name);
  const node_port = Number(join[0]?.port ?? DEFAULT_NODE_PORT);
  const used = new Set([...main.used_ports, ...join.map(({ port }) => Number(port))]);
  const http = `0.0.0.0:${allocatePort(node_port + HTTP_PORT_OFFSET, used)}`;
  const settings: Setting[] = [
    ...undecidedSettings(service, data.chosen?.path).map(decisionSetting),
    runSetting(service),
    ...preStartSettings(service),
    ...keepSettings(data, main.pid),
    ...proxySettings(await proxiedPorts(main, used, probes)),
    joinSetting(join),
    {
      name: 'http',
      value: http,
      evidence: 'The status page and health checks, on a port that is free here.',
    },
    { name: 'key', value: paths.key, evidence: '"paxosd init --bootstrap" creates the cluster key.' },
    { name: 'data-dir', value: paths.data, evidence: `The StateDirectory of paxosd@${name}.` },
    { name: 'log-format', value: 'pretty', evidence: 'Text for journalctl. A log collector may need json.' },
  ];
  const header = [
    comment(
      `Derived from ${unit?.id ?? `process ${main.pid}`}. Check these points before you start the node:`,
    ),
    ...caveatsOf(service, data.chosen?.path).map((caveat) => comment(caveat, '- ')),
  ].join('\n');
  return {
    path: paths.config,
    mode: 0o640,
    text: `${header}\n${settings.map((one) => format(one, one.value)).join('')}`,
    shown: `${header}\n${settings.map((one) => format(one, one.shown ?? one.value)).join('')}`,
    missing: settings.filter(({ value }) => value === undefined).map((one) => one.name),
  };
}

function format({ name, evidence }: Setting, value: Setting['value']): string {
  if (value === undefined) return section(`FILL IN. ${evidence}`, `${name}:`);
  const text = typeof value === 'string' ? scalar(value) : `[${value.map(scalar).join(', ')}]`;
  return section(evidence, `${name}: ${text}`);
}

/** A JSON string is a valid YAML scalar. */
function scalar(text: string): string {
  return /^[\w/][\w/.=:<> -]*$/.test(text) && !/: |[: ]$/.test(text) ? text : JSON.stringify(text);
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
  const note = shown.includes(HIDDEN)
    ? ' Arguments that could be secrets are not printed; --write stores them.'
    : '';
  return { name: 'run', evidence: origin + note, value: joinWords(command), shown };
}

/** The node has no such setting, so it refuses the file until the user has deleted the line. */
function decisionSetting({ name, reason }: Decision): Setting {
  return {
    name: `decide-${name}`,
    evidence: `${name} was not carried over. ${reason}. When you have decided, delete the next line.`,
  };
}

function preStartSettings(service: Service): Setting[] {
  const commands = preparationOf(service).before_program;
  if (commands.length === 0) return [];
  return [
    {
      name: 'pre-start',
      evidence: `ExecStartPre of ${service.unit?.id}. It runs on the primary, before each start of the program.`,
      value: preStartCommand(commands),
      shown: commands.map(({ words }) => redactCommand(words, service.main)).join(' && '),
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

function proxySettings(ports: readonly ProxiedPort[]): Setting[] {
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
      '127.0.0.1 to 0.0.0.0, but only if the program authenticates local connections: every client appears as one.',
  };
  const results = ports.map(
    ({ port, is_http }) => `port ${port} ${is_http ? 'served' : 'did not serve'} HTTP`,
  );
  const mode = {
    name: 'front-mode',
    value: ports.map(({ port, is_http }) => `${port}=${is_http ? 'http' : 'tcp'}`),
    evidence: ports.some(({ is_http }) => is_http === undefined)
      ? 'The protocol is unknown, and tcp suits all. --probe tests for HTTP, with which a switchover fails no request.'
      : `In the probe, ${results.join(', ')}.`,
  };
  const retry = {
    name: 'front-retry',
    value: 'reads',
    evidence: "In HTTP mode, a write that is repeated after a crash could undo another client's.",
  };
  return [front, mode, retry];
}

function joinSetting(join: readonly Address[]): Setting {
  if (join.length === 0) {
    return { name: 'join', evidence: 'The HOST:PORT of each node, with this machine first. Or pass --join.' };
  }
  const evidence = 'From --join. This machine has the data, so it comes first and creates the cluster.';
  return { name: 'join', value: join.map(formatAddress), evidence };
}
