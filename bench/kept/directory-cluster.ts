import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { joinWords } from '../../src/process/shell-words.js';
import { endWithBench } from '../children.js';
import { profilingInto } from '../cluster.js';
import type { Context } from '../context.js';
import { makeKey } from '../key.js';
import { BenchNode } from '../node.js';
import { LOOPBACK, PAXOSD } from '../paths.js';
import { freePorts } from '../ports.js';
import { BenchError, until } from '../wait.js';
import { PROGRAM } from './cluster.js';
import { ProgramClient } from './program-client.js';

/** Long enough for any operation on 10 GB. */
export const LONG_TIMEOUT_MS = 3_600_000;
const POLL_MS = 50;

/** A node, its proxy port and its replicated directory. */
export interface Member {
  readonly node: BenchNode;
  readonly front: number;
  readonly home: string;
}

/** Runs a command to its end, and returns its output. */
export async function run(command: string, words: readonly string[]): Promise<string> {
  const child = endWithBench(spawn(command, words, { stdio: ['ignore', 'pipe', 'pipe'] }));
  const [output, errors, [code]] = await Promise.all([
    text(child.stdout),
    text(child.stderr),
    once(child, 'exit') as Promise<[number | null]>,
  ]);
  if (code !== 0) throw new BenchError(`${words.join(' ')} exited with ${code}: ${errors}`);
  return output;
}

export function paxosd(...words: string[]): Promise<string> {
  return run(process.execPath, [PAXOSD, ...words]);
}

/** Three voters that replicate the directory of `program.py`, which may have files before their start. */
export class DirectoryCluster {
  private constructor(
    readonly directory: string,
    /** The flags that authorize a command. */
    readonly as_operator: readonly string[],
    readonly voters: readonly [Member, Member, Member],
    /** A fourth node, which `join` starts. */
    readonly learner: Member,
  ) {}

  /** With `has_witness`, the third voter is a witness. */
  static async create(context: Context, has_witness = false): Promise<DirectoryCluster> {
    const directory = await mkdtemp(join(context.directory, 'cluster-'));
    const ports = await freePorts(16);
    const key = await makeKey(directory);
    const address = (i: number): { address: string; port: string } => ({
      address: LOOPBACK,
      port: String(ports[i]),
    });
    const name = (i: number): string => `${LOOPBACK}:${ports[i]}`;
    const member = (i: number): Member => {
      const home = join(directory, `machine-${i}`);
      const front = ports[8 + i] ?? 0;
      const port = String(ports[12 + i]);
      mkdirSync(home);
      const program = joinWords(['python3', PROGRAM, join(home, 'data.db'), port, 'directory']);
      const keep = ['--run', program, '--keep', home, '--front', `${LOOPBACK}:${front}=${port}`];
      const joining = i === 3 ? ['--join', name(1), '--listen', name(3)] : [];
      const node = new BenchNode({
        address: address(i),
        http: address(4 + i),
        peers: [0, 1, 2].filter((other) => other !== i).map(address),
        directory,
        key,
        env: {},
        flags: has_witness && i === 2 ? ['--witness'] : [...keep, ...joining],
        node_flags: context.profile_dir === undefined ? [] : profilingInto(context.profile_dir),
      });
      return { node, front, home };
    };
    const voters = [member(0), member(1), member(2)] as const;
    const cluster = new DirectoryCluster(directory, ['--as', key.operator_path], voters, member(3));
    await Promise.all(cluster.voters.map(({ node }) => node.init()));
    return cluster;
  }

  /** Resolves when the nodes listen. */
  async start(): Promise<void> {
    await Promise.all(this.voters.map(({ node }) => node.start()));
  }

  /** Waits until the program responds at this member's proxy, and returns the primary. */
  async serving(member = this.voters[0]): Promise<Member> {
    (await ProgramClient.open(member.front, LONG_TIMEOUT_MS)).close();
    return until('a primary', LONG_TIMEOUT_MS, async () => {
      const primary = (await member.node.status())?.kept?.runs_on;
      return this.voters.find(({ node }) => node.name === primary);
    });
  }

  /** Adds the learner. Resolves when it listens. */
  async join(): Promise<void> {
    const [, { node }] = this.voters;
    await paxosd('add', this.learner.node.name, '--ask', node.name, '--learner', ...this.as_operator);
    await this.learner.node.start();
  }

  /** Waits until the learner has applied the log, and `isComplete` holds for its directory. */
  async caughtUp(isComplete: (home: string) => boolean): Promise<void> {
    const { node, home } = this.learner;
    const end = (await this.voters[1].node.status())?.entries.chosen ?? 0;
    const isDone = async (): Promise<true | undefined> =>
      (existsSync(home) && ((await node.status())?.entries.applied ?? 0) >= end && isComplete(home)) ||
      undefined;
    await until('the new replica', LONG_TIMEOUT_MS, isDone, POLL_MS);
  }

  /** Deletes the data of a member that has stopped. */
  async discard({ node, home }: Member): Promise<void> {
    for (const path of [node.directory, home, `${home}.paxosd`]) {
      await rm(path, { recursive: true, force: true });
    }
  }

  async remove(): Promise<void> {
    await Promise.all([...this.voters, this.learner].map(({ node }) => node.end('SIGTERM')));
    await rm(this.directory, { recursive: true, force: true });
  }
}
