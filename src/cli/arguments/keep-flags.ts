import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { Command } from 'commander';
import { formatAddress, OptionError, parseAddress, type AgentOptions, type Log } from '../../index.js';
import { MAX_FILES } from '../../keep/common/log-entries.js';
import { ProgramManager, type ProxyPorts } from '../../keep/program-manager.js';
import { joinWords } from '../../process/shell-words.js';
import type { NodeFlags } from './node-flags.js';
import { packageFolder } from '../../server/common/version.js';

/** The flags by which a cluster keeps a program that needn't have been written for it. */
export interface KeepFlags {
  readonly keep?: readonly string[];
  readonly run?: string;
  readonly front?: readonly ProxyPorts[];
}

/** The format of the copies' log: nodes on which it differs would fold the log otherwise. */
const COPY_VERSION = 'kept-1';

const MAX_PORT = 65_535;

export function addKeepFlags(command: Command): Command {
  return command
    .option(
      '--run <command>',
      'a program that runs on one node at a time and goes on at another one when its machine dies; needs --keep and --front',
    )
    .option(
      '--keep <file>',
      'its SQLite database, which all nodes have a copy of; may be repeated, in the same order on all nodes',
      (file: string, before?: readonly string[]) => addKept(before ?? [], file),
    )
    .option(
      '--front <host:port=port>',
      'where clients of the program come in at every node, and where it listens on its machine; may be repeated',
      (text: string, before?: readonly ProxyPorts[]) => [...(before ?? []), readFront(text)],
    );
}

function addKept(before: readonly string[], file: string): readonly string[] {
  if (before.some((one) => resolve(one) === resolve(file)))
    throw new OptionError(`--keep: ${file} is named twice`);
  if (before.length >= MAX_FILES)
    throw new OptionError(`--keep: a program can have ${MAX_FILES} databases at most; the rest isn't kept`);
  if (existsSync(join(file, '/')))
    throw new OptionError(`--keep: ${file} is a folder; name the database in it`);
  return [...before, file];
}

/** `0.0.0.0:8090=8000`; without a host only this machine is served. */
function readFront(text: string): ProxyPorts {
  const [, outer = '', port = ''] = /^(.*)=([1-9][0-9]{0,4})$/.exec(text) ?? [];
  if (Number(port) < 1 || Number(port) > MAX_PORT)
    throw new OptionError(`--front: "${text}" is not HOST:PORT=PORT, such as 0.0.0.0:8090=8000`);
  const listen = parseAddress(/^\d+$/.test(outer) ? `127.0.0.1:${outer}` : outer, '--front');
  if (listen.port === port)
    throw new OptionError(
      `--front: ${text} names port ${port} twice; the program and its clients need one each`,
    );
  return { listen, port: Number(port) };
}

/** Refuses what doesn't go together. */
export function checkKeepFlags(
  flags: KeepFlags & Pick<NodeFlags, 'app' | 'call' | 'callOnce'> & { readonly httpRequests?: true },
): void {
  const { keep, run, front, app, call, callOnce, httpRequests } = flags;
  const given = { '--run': run, '--keep': keep, '--front': front };
  const missing = Object.entries(given)
    .filter(([, value]) => value === undefined)
    .map(([flag]) => flag);
  if (missing.length === 3) return;
  if (missing.length > 0)
    throw new OptionError(
      `${missing.join(' and ')}: missing; a program that is kept needs --run, --keep and --front`,
    );
  const others = { '--app': app, '--http-requests': httpRequests, '--call': call, '--call-once': callOnce };
  const [other] = Object.entries(others).find(([, value]) => value !== undefined) ?? [];
  if (other !== undefined)
    throw new OptionError(
      `${other}: this log belongs to "${run}", which is kept; run the other one in a cluster of its own`,
    );
}

/** What the node runs as its application: the copy of the database. */
export function replicaOptions({ keep }: KeepFlags, data_dir: string): Partial<AgentOptions> {
  if (keep === undefined) return {};
  const script = join(packageFolder(), 'dist', 'src', 'keep', 'replica', 'main.js');
  const app = joinWords([process.execPath, script, copyFolder(data_dir)]);
  return { app, app_on: 'all', app_version: COPY_VERSION, members_write: true };
}

function copyFolder(data_dir: string): string {
  return resolve(data_dir, 'kept');
}

export function programManagerFrom(
  { keep, run, front }: KeepFlags,
  data_dir: string,
  log: Log,
): ProgramManager | undefined {
  if (keep === undefined || run === undefined || front === undefined) return undefined;
  return new ProgramManager({
    folder: copyFolder(data_dir),
    files: keep.map((file) => resolve(file)),
    names: keep,
    run,
    fronts: front,
    log,
  });
}

/** The flags for a node of a cluster on one machine: each has ports of its own for clients, and the program runs on one. */
export function keepArguments(flags: KeepFlags, node: number): string[] {
  const { keep, run, front = [] } = flags;
  if (keep === undefined || run === undefined) return [];
  const places = frontsOf(flags, node);
  const fronts = front.flatMap(({ port }, i) => ['--front', `${places[i]}=${port}`]);
  return [...keep.flatMap((file) => ['--keep', file]), '--run', run, ...fronts];
}

/** Where clients come in at a node of a cluster on one machine. */
export function frontsOf({ front = [] }: KeepFlags, node: number): string[] {
  return front.map(({ listen }) => formatAddress({ ...listen, port: String(Number(listen.port) + node) }));
}
