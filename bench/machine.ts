import { execFileSync } from 'node:child_process';
import { cpus, release, totalmem } from 'node:os';
import { VERSION } from '../src/index.js';
import { PROJECT } from './paths.js';
import type { Table } from './report.js';

const GIB = 2 ** 30;

/** Describes the machine and software versions of a run. */
export function machineTable(directory: string): Table {
  return {
    headings: ['', ''],
    rows: [
      ['processors', processors()],
      ['memory', memory()],
      ['system', `Linux ${release()}`],
      ["file system of the nodes' data", fileSystem(directory)],
      ['Node', process.version],
      ['paxosd', `${VERSION}, commit ${commit()}`],
    ],
  };
}

/** The hardware and the runtime, for the line below a published table. */
export function machineSummary(): string {
  return `${processors()} with ${memory()}, and Node.js ${process.versions.node}`;
}

function processors(): string {
  const all = cpus();
  const models = [...new Set(all.map(({ model }) => model.trim()))];
  return `${all.length} × ${models.join(', ')}`;
}

function memory(): string {
  return `${(totalmem() / GIB).toFixed(1)} GiB`;
}

function output(command: string, args: readonly string[]): string | undefined {
  try {
    return execFileSync(command, args, {
      cwd: PROJECT,
      encoding: 'utf8',
      stdio: ['ignore', 'pipe', 'ignore'],
    });
  } catch {
    return undefined;
  }
}

function fileSystem(directory: string): string {
  const line = output('stat', ['--file-system', '--format=%T', directory]);
  return line?.trim() ?? 'unknown';
}

/** The measured commit, with a note if relevant files are modified. */
export function commit(): string {
  const name = output('git', ['rev-parse', '--short=12', 'HEAD'])?.trim();
  if (name === undefined) return 'unknown';
  const changed = output('git', [
    'status',
    '--porcelain',
    '--',
    'src',
    'clients',
    'bench/*.ts',
    'package.json',
  ]);
  return changed === '' ? name : `${name}, with changes`;
}
