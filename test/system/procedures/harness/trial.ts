/**
 * One procedure under one condition. A procedure is written once, and marks its steps and the moment at which it
 * chooses its source. The trial adds the faults of its condition there, and applies the oracle.
 */
import { expect } from 'chai';
import { rmSync } from 'node:fs';
import { lockPath } from '../../../../src/journal/segment.js';
import { describeTree, type Description } from '../../../keep/directory/support.js';
import { underLoad, type FilesMachine } from '../../../support/files-service.js';
import { S3_ENV } from '../../../support/minio.js';
import { eventually, runToEnd } from '../../../support/process.js';
import type { Oracle, Uploads } from './oracle.js';
import { pathsBelow, type Client, type Site } from './site.js';

export const CONDITIONS = {
  load: 'as written under load',
  lagging: 'with a lagging source',
  election: 'during an election',
  killed: 'killed after each step and resumed',
  repeated: 'a second time, with the leftovers of the first',
} as const;

export type Condition = keyof typeof CONDITIONS;

export interface Procedure {
  /** Creates the state in which the procedure begins. By default, that is `Trial.serve`. */
  readonly prepare?: (trial: Trial) => Promise<void>;
  /** Set if `run` makes both attempts of the condition `repeated` itself. */
  readonly is_repeated_within?: true;
  /** Performs the procedure, and passes its result to the oracle. */
  readonly run: (trial: Trial) => Promise<void>;
}

/** What the operator does about a refusal. */
export interface Remedy {
  /** The advice in the refusal. */
  readonly printed: RegExp;
  /** Set if the manual makes the refusal a step of the procedure. */
  readonly is_step?: boolean;
  /** Set if it removes what an interrupted command has left. */
  readonly removes_leftovers?: true;
  /** Follows the advice. Returns the next command if that differs. */
  readonly follow: (match: RegExpExecArray) => Promise<readonly string[] | undefined>;
}

export interface CommandOptions {
  /** The directories that a refusal must leave unchanged. */
  readonly sources?: readonly string[];
  readonly remedies?: readonly Remedy[];
  /** The directory below which the command creates its output. It is killed meanwhile in the condition `killed`. */
  readonly writes_in?: string;
}

/** The pause of each client between its uploads, which leaves CPU time for the nodes. */
const CLIENT_PAUSE_MS = 150;

/** A command is killed when it has created this many files and directories: at its beginning, and in its middle. */
const INTERRUPTIONS = [1, 6];

/** A remedy can lead to another refusal, as when an election follows a restart. */
const MAX_REFUSALS = 4;

/** The remedy if a killed command has left its staging directory. */
const REMOVE_STAGING: Remedy = {
  printed: /(\S+) is not empty\. It belongs to an earlier or running attempt/,
  removes_leftovers: true,
  follow: ([, path]) => {
    rmSync(path!, { recursive: true });
    return Promise.resolve(undefined);
  },
};

export class Trial {
  /** Whether this is the second run of the condition `repeated`. */
  is_second = false;
  /** Whether another run follows, and needs a healthy cluster. */
  has_next_run = false;
  readonly oracle: Oracle;

  constructor(
    readonly site: Site,
    readonly condition: Condition,
  ) {
    this.oracle = site.oracle;
  }

  async perform({ prepare, run, is_repeated_within }: Procedure): Promise<void> {
    await (prepare === undefined ? this.serve() : prepare(this));
    const is_repeated = this.condition === 'repeated' && is_repeated_within !== true;
    for (const is_second of is_repeated ? [false, true] : [false]) {
      this.is_second = is_second;
      this.has_next_run = is_repeated && !is_second;
      const { results } = this.oracle;
      await run(this);
      expect(this.oracle.results, 'the results that the procedure has produced').to.be.above(results);
    }
  }

  /** Whether the condition kills nodes, so that a failover can occur at any step. */
  get has_crashes(): boolean {
    return this.condition === 'election' || this.condition === 'killed';
  }

  /** Starts the stopped nodes, and waits for a healthy cluster and for acknowledged writes. */
  async serve(): Promise<void> {
    await this.site.start();
    await this.site.untilHealthy();
    await this.site.write();
  }

  /** Runs `steps` under load, unless the condition needs an exact history. */
  async withClients(steps: () => Promise<void>, client: Client = this.site): Promise<void> {
    const has_load = this.condition === 'load' || this.has_crashes;
    await underLoad(has_load ? [client, client] : [], this.oracle.acknowledged, steps, CLIENT_PAUSE_MS);
  }

  /** Ends a step. In the condition `killed`, all running nodes crash and start again. */
  async endStep(): Promise<void> {
    if (this.condition === 'killed') await this.site.crash();
  }

  /** In the condition `election`, kills the leader and spawns it again. The next action meets the election. */
  async beginElection(): Promise<void> {
    if (this.condition !== 'election') return;
    const leader = await this.site.leader();
    await leader.node.kill();
    this.site.launch(leader);
  }

  /** Kills a node, and has writes acknowledged without it. It stays stopped. */
  async leaveBehind(machine: FilesMachine): Promise<void> {
    await machine.node.kill();
    await this.site.write();
  }

  /** Records a refusal. A procedure that is followed as written is not refused, unless that is one of its steps. */
  noteRefusal(text: string, is_step = false): void {
    this.site.cluster.note(`refused: ${text}`);
    if (process.env['SHOW'] !== undefined) console.log(`      refused: ${text.trim().slice(0, 400)}`);
    if (this.condition === 'load' && !is_step) expect.fail(`the procedure was refused as written: ${text}`);
  }

  /** Runs a command until it succeeds, following the advice of each refusal. Returns its output. */
  async command(first: readonly string[], options: CommandOptions = {}): Promise<string> {
    const { sources = [] } = options;
    const remedies = [...(options.remedies ?? []), ...(this.condition === 'killed' ? [REMOVE_STAGING] : [])];
    const before = sources.map(describeSource);
    let words = first;
    let { writes_in } = options;
    for (let refusals = 0; ; refusals++) {
      const { code, stdout, stderr } = await this.#execute(words, writes_in);
      expect(sources.map(describeSource), 'the sources').to.deep.equal(before);
      if (code === 0) return stdout;
      const remedy = remedies.find(({ printed }) => printed.test(stderr));
      if (remedy === undefined || refusals === MAX_REFUSALS) {
        throw new Error(`no remedy has helped "${words.join(' ')}", which exited with ${code}: ${stderr}`);
      }
      this.noteRefusal(stderr, remedy.is_step);
      // Another interruption would only cause the same refusal.
      if (remedy.removes_leftovers === true) writes_in = undefined;
      words = (await remedy.follow(remedy.printed.exec(stderr)!)) ?? words;
    }
  }

  async #execute(
    words: readonly string[],
    writes_in: string | undefined,
  ): Promise<{ code: number | null; stdout: string; stderr: string }> {
    const is_interrupted = this.condition === 'killed' && writes_in !== undefined;
    for (const count of is_interrupted ? INTERRUPTIONS : []) {
      const earlier = new Set(pathsBelow(writes_in!));
      const command = this.site.cluster.run('the interrupted command', words, S3_ENV);
      const created = (): number => pathsBelow(writes_in!).filter((path) => !earlier.has(path)).length;
      await eventually('its output', () => !command.running || created() >= count || undefined, {
        poll_ms: 2,
      });
      const { code } = await command.end('SIGKILL');
      if (code === 0) return { code, stdout: command.stdout, stderr: command.stderr };
    }
    return runToEnd(words, { env: S3_ENV });
  }

  /** The remedy for a command that has met an election or a node that is still starting. */
  get retry(): Remedy {
    return {
      printed: /try again|retry when|a running node|"paxosd members[^"]*" shows|closed without a response/i,
      follow: async () => {
        await this.site.start();
        await this.site.untilHealthy();
        return undefined;
      },
    };
  }

  /** Applies the oracle to what the service returns. */
  async expectServed(required: Uploads = this.oracle.now()): Promise<void> {
    this.oracle.expectResult(await this.site.read(), required);
  }

  /** Applies the oracle to the primary, and then to its successor, because one disk proves no replication. */
  async expectReplicated(): Promise<void> {
    await this.site.untilHealthy();
    await this.expectServed();
    const [primary] = await this.site.roles();
    await this.leaveBehind(primary);
    await this.expectServed();
    if (this.has_next_run) await this.serve();
  }
}

/** A command that reads a data directory locks it, and records its pid in the lock file. */
function describeSource(directory: string): Description {
  const entries = Object.entries(describeTree(directory));
  return Object.fromEntries(entries.filter(([name]) => directory + name !== lockPath(directory)));
}
