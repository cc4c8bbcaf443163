import { createHash } from 'node:crypto';
import {
  existsSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { formatChunk, formatPromotion } from '../../../src/keep/common/log-entries.js';
import { withMutantAsync } from '../../../tools/mutants/switches.js';
import { withAttachment } from '../../support/attachments.js';
import { itWithMutants } from '../../support/mutants.js';
import { runSliced } from '../../../src/keep/common/work.js';
import type { Cut, CutRequest } from '../../../src/keep/capture/capture.js';
import { raw } from '../../../src/keep/fs/paths.js';
import { awaitTick } from '../../../src/keep/fs/file-system.js';
import type { DirectorySettings } from '../../../src/keep/replica/control.js';
import { DirectoryService } from '../../../src/keep/replica/directory-service.js';
import { exportReplica } from '../../../src/keep/replica/export.js';
import { Replica } from '../../../src/keep/replica/replica.js';
import type { DIRECTORY_MUTANTS } from '../../../tools/mutants/directory.js';
import { readDirectoryMarker, TICK_MS } from '../../../src/keep/fs/directory-marker.js';

/** Above every pid. The program is only `Pair.pids`, whatever other children earlier tests have left. */
const NO_PID = 2 ** 22 + 1;

/** The replica process of one node, in this process. */
export class Machine {
  readonly path: string;
  readonly state: string;
  readonly replica_dir: string;
  readonly logged: string[] = [];
  readonly damage: string[] = [];
  replica!: Replica;
  service!: DirectoryService;
  ignore: string[] = [];
  private_paths: string[] = [];
  configured_path: string | undefined;
  aliases: DirectorySettings['aliases'];
  /** Whether the capture has requested a pause of the program ahead of a cut. */
  has_backlog = false;
  /** The node's end of the control socket. */
  readonly control = { has_changes: false };

  constructor(
    top: string,
    readonly number: number,
  ) {
    this.path = join(top, `m${number}`, 'files');
    this.state = `${this.path}.paxosd`;
    this.replica_dir = join(top, `m${number}`, 'kept');
    for (const path of [this.path, this.state]) mkdirSync(path, { recursive: true });
    this.start();
  }

  start(): void {
    this.replica = new Replica(this.replica_dir);
    this.service = new DirectoryService({
      replica: this.replica,
      node_pid: NO_PID,
      notify: (notice) => {
        if (notice.type === 'log') this.logged.push(`${notice.code}: ${notice.text}`);
        else if (notice.type === 'busy') this.has_backlog ||= notice.has_backlog;
        else this.control.has_changes = true;
      },
      onDamaged: ({ message }) => this.damage.push(message),
    });
  }

  get settings(): DirectorySettings {
    const is_own = readDirectoryMarker(this.state) !== undefined;
    const { path, state: state_path, ignore, aliases, configured_path = path } = this;
    const private_paths = ['.paxosd', ...this.private_paths];
    return {
      path,
      state_path,
      configured_path,
      aliases,
      is_own,
      journal: 'j',
      entry: 0,
      ignore,
      private_paths,
    };
  }

  at(...names: string[]): string {
    return join(this.path, ...names);
  }

  /** Brings the directory up to date as a replica. */
  async follow(): Promise<void> {
    await this.service.follow(this.settings);
    await this.service.settle();
  }

  scrub(): Promise<void> {
    return runSliced(this.service.scrubAll());
  }

  /** The files in the state directory's `discarded` or `before-N`. */
  displaced(name: string): Record<string, string> {
    const top = join(this.state, name);
    const files = existsSync(top) ? readdirSync(top, { recursive: true, encoding: 'utf8' }) : [];
    return Object.fromEntries(
      files
        .filter((file) => lstatSync(join(top, file)).isFile())
        .map((file) => [file, readFileSync(join(top, file), 'utf8')]),
    );
  }
}

/** Machines with a log that accepts every entry immediately. */
export class Pair {
  readonly top = mkdtempSync(join(tmpdir(), 'paxosd-directory-'));
  readonly machines = [new Machine(this.top, 1), new Machine(this.top, 2)] as const;
  readonly log: string[] = [];
  primary: Machine = this.machines[0];
  /** The processes of the program, and whether a cut has paused them. */
  pids: number[] = [];
  is_paused = false;
  #polled_pids = '';
  epoch = 0;
  #no = 0;
  /** Added to each request for a cut. */
  request: Partial<CutRequest> = {};
  /** The characters that chunks have added to the log. */
  sent = 0;

  get replica(): Machine {
    return this.machines[this.primary === this.machines[0] ? 1 : 0];
  }

  append(value: string): string {
    const entry = this.log.push(value) - 1;
    return this.machines.map(({ replica }) => replica.handle(value, 1, entry))[0]!;
  }

  hold(): number {
    this.#no = 0;
    this.append(formatPromotion({ epoch: ++this.epoch, node: this.primary.number, session: 1 }));
    return this.epoch;
  }

  /** Returns whether the log accepted the chunk. */
  submit(content: string, is_last: boolean): boolean {
    this.sent += content.length;
    const chunk = formatChunk({ epoch: this.epoch, no: this.#no + 1, is_last, content });
    const all = this.machines.map(({ replica_dir }) => dirname(replica_dir));
    const response = withAttachment(content, dirname(this.primary.replica_dir), all, () =>
      this.append(chunk),
    );
    const is_accepted = response.includes('counts');
    if (is_accepted) this.#no++;
    return is_accepted;
  }

  async promote(machine = this.primary): Promise<void> {
    await this.primary.service.release();
    this.primary = machine;
    this.#polled_pids = '';
    this.hold();
    if (!(await machine.service.promote({ ...machine.settings, epoch: this.epoch }))) {
      throw new Error('not promoted');
    }
  }

  /** One request for a cut, whose chunks go into the log. A request that only ran out of time is repeated. */
  async step(): Promise<Cut> {
    if (this.pids.join() !== this.#polled_pids) await this.poll();
    const paused = this.is_paused ? this.pids : undefined;
    const cut = await this.primary.service.cut({ has_output: true, paused, is_held: false, ...this.request });
    for (const [i, content] of cut.chunks.entries()) {
      if (!this.submit(content, cut.outcome === 'complete' && i === cut.chunks.length - 1)) {
        throw new Error('a chunk was rejected');
      }
    }
    const is_paused = cut.needs_pause && cut.outcome !== 'complete';
    if (is_paused !== this.is_paused) {
      for (const pid of this.pids) process.kill(pid, is_paused ? 'SIGSTOP' : 'SIGCONT');
    }
    this.is_paused = is_paused;
    return cut.outcome === 'partial' && !cut.needs_pause && cut.chunks.length === 0 ? this.step() : cut;
  }

  /** Completes a cut and returns the characters that it added to the log. */
  async cut(): Promise<number> {
    const before = this.sent;
    for (let cut; (cut = await this.step()).outcome !== 'complete';) {
      if (cut.outcome === 'blocked') throw new Error(cut.reason);
    }
    return this.sent - before;
  }

  /** Runs the checks that the node requests every second. */
  async poll(): Promise<void> {
    this.#polled_pids = this.pids.join();
    await this.primary.service.status({ pids: this.pids, entry: 0 });
  }

  /** Completes a cut and describes the replica's directory. */
  async replicated(): Promise<Description> {
    await this.cut();
    await this.replica.follow();
    return describeTree(this.replica.path);
  }

  /** Writes the committed state to a new directory. */
  async exported(): Promise<string> {
    const target = join(mkdtempSync(join(this.top, 'export-')), 'files');
    await exportReplica(this.replica.replica, target, `${target}.partial`);
    return target;
  }

  async close(): Promise<void> {
    for (const pid of this.pids) process.kill(pid, 'SIGKILL');
    for (const { service, replica } of this.machines) {
      await service.release();
      replica.store.contents.forget();
    }
    rmSync(this.top, { recursive: true, force: true });
  }
}

export type Description = Record<string, string>;

/** Describes everything that replication preserves. Hard links refer to the first name of their file. */
export function describeTree(top: string): Description {
  const description: Description = {};
  const first = new Map<bigint, string>();
  const visit = (name: string): void => {
    const path = raw(top + name);
    const stats = lstatSync(path, { bigint: true });
    const mode = (stats.mode & 0o777n).toString(8);
    if (!first.has(stats.ino)) first.set(stats.ino, name);
    if (stats.isSymbolicLink()) description[name] = `link ${readlinkSync(path, 'latin1')}`;
    else if (stats.isFile()) {
      const digest = createHash('sha1').update(readFileSync(path)).digest('hex');
      description[name] =
        `${mode} ${stats.size} ${digest} ${(stats.mtimeNs + 50_000_000n) / 1_000_000_000n} ${first.get(stats.ino)}`;
    } else if (stats.isDirectory()) {
      description[name] = `directory ${mode}`;
      for (const child of readdirSync(path, 'latin1').sort()) visit(`${name}/${child}`);
    }
  };
  visit('');
  return description;
}

/** Waits until a new timestamp is later than every time that a marker has recorded so far. */
export function passTime(): void {
  for (const end_ms = Date.now() + 2 * TICK_MS; Date.now() <= end_ms;) awaitTick();
}

export function usePair(): () => Pair {
  const pairs: Pair[] = [];
  afterEach(async () => {
    for (const pair of pairs.splice(0)) await pair.close();
  });
  return () => pairs[pairs.push(new Pair()) - 1]!;
}

/** Declares a test, and one that the same scenario fails with each mutant. */
export function itDetecting(
  title: string,
  mutants: (keyof typeof DIRECTORY_MUTANTS)[],
  scenario: () => Promise<void>,
): void {
  it(title, scenario);
  for (const mutant of mutants) {
    itWithMutants(`detects ${mutant}`, async () => {
      const error = await withMutantAsync(mutant, scenario).then(
        () => undefined,
        (thrown: unknown) => thrown as Error,
      );
      if (error?.name !== 'AssertionError') throw error ?? new Error(`the scenario passes with ${mutant}`);
    });
  }
}
