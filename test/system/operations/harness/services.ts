import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { join as shellJoin } from 'shlex';
import { LOOPBACK } from '../../../support/cluster-ports.js';
import { runToEnd } from '../../../support/process.js';
import { PROJECT } from '../../../support/project.js';
import { installApp, type AppRelease } from './app-release.js';
import type { Build } from './builds.js';
import type { Flags, Machine } from './machine.js';
import { REQUEST_TIMEOUT_MS, START_TIMEOUT_MS } from './timeouts.js';

/** Makes the log grow fast enough for snapshots. */
const PADDING = 'x'.repeat(1_000);

const CONCURRENT_READS = 16;

/** The replicated service of one mode, and its client. */
export interface Service {
  /** The flags that make a node run the service. */
  flags(machine: Machine): Flags;
  /** Sends a write to one node. Returns whether it was acknowledged. */
  write(machine: Machine, id: string): Promise<boolean>;
  /** Returns those of `ids` that the service has, or undefined if the node does not respond. */
  read(machine: Machine, ids: readonly string[]): Promise<ReadonlySet<string> | undefined>;
}

let python: string | undefined;

/** The command line of program.py. Resolving the interpreter once avoids slow version-manager wrappers. */
export function programCommand(database: string, ...args: readonly string[]): string[] {
  python ??= execFileSync('python3', ['-c', 'import sys; print(sys.executable)'], {
    encoding: 'utf8',
  }).trim();
  return [python, '-S', join(PROJECT, 'test/system/operations/harness/program.py'), database, ...args];
}

/** program.py under `--run`, `--keep` and `--front`. */
export class SqliteService implements Service {
  flags({ database, program_volume, ports, build }: Machine): Flags {
    return {
      '--run': shellJoin(programCommand(database, 'serve', String(ports.program))),
      '--keep': program_volume.path,
      '--front': `${LOOPBACK}:${ports.proxy}=${ports.program}`,
      '--start-timeout-ms': build.hasFlag('--start-timeout-ms') ? String(START_TIMEOUT_MS) : undefined,
    };
  }

  async write(machine: Machine, id: string): Promise<boolean> {
    machine.last_write = await machine.request(`/${id}`, { port: machine.ports.proxy, method: 'POST' });
    return machine.last_write.status === 200;
  }

  async read(machine: Machine, ids: readonly string[]): Promise<ReadonlySet<string> | undefined> {
    const response = await machine.request('/', { port: machine.ports.proxy });
    if (response.status !== 200) return undefined;
    const rows = new Set(JSON.parse(response.body) as string[]);
    return new Set(ids.filter((id) => rows.has(id)));
  }
}

/** kvapp under `--app`. Requests use HTTP, or kvclient for a release without `--http-requests`. */
export class KeyValueService implements Service {
  /** The release that a starting node runs instead of kvapp, and the number of releases so far. */
  release: AppRelease | undefined;
  releases = 0;

  /** `application` provides kvapp. An upgrade of paxosd leaves the application unchanged. */
  constructor(
    private readonly application: Build,
    private readonly token: () => string | undefined,
  ) {}

  /** Snapshots were introduced together with the membership commands. */
  get can_save(): boolean {
    return this.release !== undefined || this.application.has_member_commands;
  }

  flags({ build, directory }: Machine): Flags {
    const command = this.release && installApp(join(directory, 'app'), this.release);
    return {
      '--app': shellJoin(command ?? this.application.tool('kvapp')),
      '--app-on': build.hasFlag('--app-on') ? 'all' : undefined,
      '--http-requests': build.hasFlag('--http-requests') || undefined,
    };
  }

  async write(machine: Machine, id: string): Promise<boolean> {
    if (!machine.build.hasFlag('--http-requests')) {
      return (await this.#kvclient(machine, 'put', id, PADDING)) === 0;
    }
    const options = { method: 'PUT', body: PADDING, token: this.token() };
    machine.last_write = await machine.request(`/kv/${id}`, options);
    return machine.last_write.status === 200;
  }

  async read(machine: Machine, ids: readonly string[]): Promise<ReadonlySet<string> | undefined> {
    const present = new Set<string>();
    for (let first = 0; first < ids.length; first += CONCURRENT_READS) {
      const batch = ids.slice(first, first + CONCURRENT_READS);
      const results = await Promise.all(batch.map((id) => this.#has(machine, id)));
      if (results.includes(undefined)) return undefined;
      for (const id of batch.filter((_, i) => results[i])) present.add(id);
    }
    return present;
  }

  async #has(machine: Machine, id: string): Promise<boolean | undefined> {
    if (!machine.build.hasFlag('--http-requests')) {
      const code = await this.#kvclient(machine, 'get', id);
      return code === 0 || (code === 1 ? false : undefined);
    }
    const response = await machine.request(`/kv/${id}`, { token: this.token() });
    if (response.status === 200) return response.body.includes(PADDING);
    return response.status === 404 ? false : undefined;
  }

  async #kvclient({ build, address }: Machine, ...args: readonly string[]): Promise<number | null> {
    const command = build.tool('kvclient', '--timeout-ms', String(REQUEST_TIMEOUT_MS), address, ...args);
    return (await runToEnd(command)).code;
  }
}
