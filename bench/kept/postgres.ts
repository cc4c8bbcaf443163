import { execFile, execFileSync, spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync, chownSync, existsSync, mkdirSync, readdirSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { endWithBench } from '../children.js';
import { LOOPBACK } from '../paths.js';
import { freePorts } from '../ports.js';
import { until } from '../wait.js';

/** Debian installs each major version in a directory of its own, outside the PATH. */
const VERSIONS = '/usr/lib/postgresql';
const START_TIMEOUT_MS = 60_000;
const SERVERS = 3;

/** Returns the directory with the programs of the newest installed server. */
export function postgresPrograms(): string | undefined {
  const versions = existsSync(VERSIONS) ? readdirSync(VERSIONS).sort((a, b) => Number(b) - Number(a)) : [];
  return versions
    .map((version) => join(VERSIONS, version, 'bin'))
    .find((directory) => existsSync(join(directory, 'initdb')));
}

/** PostgreSQL refuses to run as root. */
export function serverUser(): { uid: number; gid: number } | undefined {
  const id = (flag: string): number => Number(execFileSync('id', [flag, 'nobody'], { encoding: 'utf8' }));
  return process.getuid?.() === 0 ? { uid: id('-u'), gid: id('-g') } : undefined;
}

/** A PostgreSQL primary with two standbys. A commit waits until one of them has flushed it. */
export class PostgresCluster {
  readonly url: string;
  readonly #programs: string;
  readonly #directory: string;
  readonly #user = serverUser();
  readonly #servers: ChildProcess[] = [];

  private constructor(programs: string, directory: string, port: number) {
    this.#programs = programs;
    this.#directory = directory;
    this.url = `postgresql://bench@${LOOPBACK}:${port}/postgres`;
  }

  /** `directory` must be a new path that the server's user can reach. */
  static async start(programs: string, directory: string): Promise<PostgresCluster> {
    const ports = await freePorts(SERVERS);
    const cluster = new PostgresCluster(programs, directory, ports[0] ?? 0);
    try {
      await cluster.#create(ports);
    } catch (error) {
      await cluster.remove();
      throw error;
    }
    return cluster;
  }

  async #create(ports: readonly number[]): Promise<void> {
    mkdirSync(this.#directory);
    if (this.#user !== undefined) chownSync(this.#directory, this.#user.uid, this.#user.gid);
    for (const [i, port] of ports.entries()) {
      const data = join(this.#directory, `server-${i}`);
      if (i === 0) {
        await this.#run('initdb', '--pgdata', data, '--username', 'bench', '--auth', 'trust', '--no-sync');
        const settings = [
          `listen_addresses = '${LOOPBACK}'`,
          "unix_socket_directories = ''",
          "synchronous_standby_names = 'ANY 1 (*)'",
        ];
        appendFileSync(join(data, 'postgresql.conf'), `${settings.join('\n')}\n`);
      } else await this.#run('pg_basebackup', '-d', this.url, '-D', data, '-R', '--checkpoint=fast');
      const server = spawn(join(this.#programs, 'postgres'), ['-D', data, '-p', String(port)], {
        ...this.#options,
        stdio: 'ignore',
      });
      this.#servers.push(endWithBench(server));
      await this.#awaitStandbys(i);
    }
  }

  get #options(): { cwd: string; env: NodeJS.ProcessEnv; uid?: number; gid?: number } {
    return { ...this.#user, cwd: this.#directory, env: { HOME: this.#directory, LC_ALL: 'C' } };
  }

  async #run(program: string, ...words: string[]): Promise<string> {
    return (await promisify(execFile)(join(this.#programs, program), words, this.#options)).stdout;
  }

  async #awaitStandbys(count: number): Promise<void> {
    const query = "select count(*) from pg_stat_replication where sync_state = 'quorum'";
    await until(`PostgreSQL with ${count} synchronous standbys`, START_TIMEOUT_MS, async () => {
      const found = await this.#run('psql', '-XAtc', query, this.url).catch(() => 'none');
      return Number(found) === count || undefined;
    });
  }

  get pids(): number[] {
    return this.#servers.map(({ pid = 0 }) => pid);
  }

  async remove(): Promise<void> {
    // SIGQUIT is PostgreSQL's immediate shutdown.
    for (const server of this.#servers) if (server.kill('SIGQUIT')) await once(server, 'exit');
    await rm(this.#directory, { recursive: true, force: true });
  }
}
