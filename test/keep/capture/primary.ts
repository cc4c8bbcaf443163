import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { formatPromotion } from '../../../src/keep/common/log-entries.js';
import { runSliced } from '../../../src/keep/common/work.js';
import type { DirectoryService } from '../../../src/keep/replica/directory-service.js';
import type { Replica } from '../../../src/keep/replica/replica.js';
import { isAttachmentName } from '../../../src/snapshots/attachments.js';
import { withAttachment } from '../../support/attachments.js';
import type { Fault, SystemFaults } from '../../support/system-faults.js';
import { Violation } from '../../support/violation.js';
import type { DatabaseChecker } from './database-checker.js';
import type { Interceptor } from './interceptor.js';
import { listDirectory, listStore, REPLICATED, type Listing } from './listing.js';
import { Oracle } from './oracle.js';
import type { ActorPlan, Plan } from './plan.js';
import { Program, TIMEOUT_MS } from './program.js';
import type { Subject } from './subject.js';

/** The resources shared by all seeds and scenarios of one process. */
export interface Environment {
  readonly subject: Subject;
  readonly interceptor: Interceptor;
  readonly faults: SystemFaults;
  /** See `SystemFaults.sweep`. */
  readonly stride: number | undefined;
  readonly checker: DatabaseChecker;
  /** A directory on the file system under test, and one for everything else. */
  readonly volume: string;
  readonly scratch: string;
  /** Receives the trace of a failure. */
  readonly trace_path: string | undefined;
}

export interface Outcome {
  readonly error: Error | undefined;
  readonly responses: number;
  readonly attachments: number;
  readonly kinds: ReadonlySet<string>;
}

const STATE = 'state';
/** The node polls at this interval, also during a cut. */
const POLL_INTERVAL_MS = 1_000;
const MAX_TRACE_LINES = 20_000;

/** The capture has rejected a request, so the node would end the epoch. */
class EpochEnded extends Error {}

/** The node's part in the capture: it requests cuts, pauses the program, and releases responses to the oracle. */
export class Primary {
  readonly #environment: Environment;
  readonly #top: string;
  readonly #scratch: string;
  #replica: Replica;
  #service: DirectoryService;
  readonly #oracle: Oracle;
  readonly #trace: string[] = [];
  readonly program: Program;
  #entries = 0;
  #epoch = 0;
  #chunks = 0;
  #listing: Listing | undefined;
  /** Whether the capture has requested a pause ahead of the next cut. */
  has_backlog = false;
  has_missed_write = false;
  /** The last message about a database that was compared in full. */
  full_comparison = '';
  responses = 0;
  attachments = 0;

  private constructor(environment: Environment, plans: readonly ActorPlan[]) {
    const { subject, checker, interceptor } = (this.#environment = environment);
    const top = (this.#top = mkdtempSync(join(environment.volume, 'run-')));
    const scratch = (this.#scratch = mkdtempSync(join(environment.scratch, 'run-')));
    const trace = (interceptor.trace = (line) => this.#log(line));
    this.#oracle = new Oracle(plans, checker);
    this.#replica = new subject.Replica(join(scratch, 'replica'));
    this.#service = this.#createService();
    this.program = new Program({ plans, top, scratch, oracle: this.#oracle, trace });
  }

  /** Runs `body` between a promotion and a last cut after the program's exit. */
  static async run(
    environment: Environment,
    { actors, kernel }: Pick<Plan, 'actors' | 'kernel'>,
    body: (primary: Primary) => Promise<void>,
  ): Promise<Outcome> {
    environment.interceptor.kernel = kernel;
    const primary = new Primary(environment, actors);
    let error: Error | undefined;
    try {
      await primary.#promote();
      await body(primary).finally(() => (environment.interceptor.onCall = undefined));
      await primary.program.kill();
      await primary.cut(true);
      primary.compareDatabases();
    } catch (thrown) {
      error = thrown as Error;
    }
    if (error !== undefined && environment.trace_path !== undefined) {
      writeFileSync(environment.trace_path, `${primary.#trace.join('\n')}\n`);
    }
    error = (await primary.#close()) ?? error;
    return {
      error,
      responses: primary.responses,
      attachments: primary.attachments,
      kinds: primary.program.kinds,
    };
  }

  /** Creates the service with an empty directory, as on a new machine. */
  #createService(): DirectoryService {
    for (const name of [REPLICATED, STATE]) {
      rmSync(join(this.#top, name), { recursive: true, force: true });
      mkdirSync(join(this.#top, name));
    }
    return this.#newService();
  }

  #newService(): DirectoryService {
    return new this.#environment.subject.DirectoryService({
      replica: this.#replica,
      node_pid: process.pid,
      notify: (notice) => {
        this.has_missed_write ||= notice.type === 'log' && notice.code === 'keep-missed';
        if (notice.type === 'log' && notice.code === 'keep-compares') this.full_comparison = notice.text;
        if (notice.type === 'log') this.#log(`${notice.code}: ${notice.text}`);
        else if (notice.type === 'busy') this.has_backlog ||= notice.has_backlog;
      },
      onDamaged: ({ message }) => this.#log(message),
    });
  }

  /** Continues with a checkout of the store. The program must be idle and have no open files. */
  async failOver(): Promise<void> {
    await this.cut(true);
    await this.#service.release();
    this.#service = this.#createService();
    await this.#promote();
  }

  /** Saves a snapshot, after which the store replaces each file that changes with a lazy copy. */
  async snapshot(): Promise<void> {
    const directory = join(this.#scratch, 'snapshots');
    rmSync(directory, { recursive: true, force: true });
    await this.#replica.save(join(directory, 'snapshot'));
  }

  /**
   * Requests a response while the system calls of the capture fail. A lasting fault ends once it has blocked the cut
   * or ended the epoch. Whatever is released meanwhile or afterwards must satisfy the oracle.
   */
  async respondDespite(fault: Fault): Promise<void> {
    const { faults, interceptor } = this.#environment;
    const { pids } = this.program;
    // Otherwise the number of calls would depend on the other processes of the machine.
    const isUnrelated = (path: string): boolean => {
      const pid = /^\/proc\/(\d+)\/(?:stat|status|environ)$/.exec(path)?.[1];
      return pid !== undefined && !pids.includes(Number(pid));
    };
    faults.arm({
      ...fault,
      only: (call, path) => interceptor.is_active && !isUnrelated(path) && fault.only?.(call, path) !== false,
    });
    // The second attempt shows that a capture that has failed releases nothing wrong if it is asked again.
    for (let attempt = 0; attempt < 2; attempt++) {
      try {
        await this.releaseIfLatest();
        await this.cut(true);
        return;
      } catch (error) {
        if (!(error instanceof EpochEnded) || faults.first_failure === undefined) throw error;
        if (error.cause instanceof Error && error.cause.name === 'InvariantError') throw error;
      } finally {
        faults.disarm();
      }
    }
    await this.#adoptAgain();
  }

  /**
   * Continues after the end of an epoch. The actors cannot be rolled back, so an empty store adopts their files.
   * test/keep/directory/system-faults.system.test.ts covers the rollback.
   */
  async #adoptAgain(): Promise<void> {
    await this.#check(undefined);
    await this.#service.release();
    this.#replica.store.contents.forget();
    this.#replica = new this.#environment.subject.Replica(join(this.#scratch, 'replica'));
    this.#service = this.#newService();
    this.#epoch = 0;
    await this.#promote();
    await this.cut(true);
  }

  #log(line: string): void {
    if (this.#trace.push(line) > 2 * MAX_TRACE_LINES) this.#trace.splice(0, MAX_TRACE_LINES);
  }

  #append(value: string): string {
    this.#listing = undefined;
    return this.#replica.handle(value, 1, this.#entries++);
  }

  async #promote(): Promise<void> {
    const epoch = ++this.#epoch;
    this.#chunks = 0;
    this.#append(formatPromotion({ epoch, node: 1, session: 1 }));
    const path = join(this.#top, REPLICATED);
    const paths = { path, configured_path: path, state_path: join(this.#top, STATE), private_paths: [] };
    const settings = {
      ...paths,
      ignore: [],
      // Releases 0.4.0 and 0.5.0 require this field.
      ...{ databases: [] },
      is_own: false,
      journal: 'j',
      entry: 0,
      epoch,
    };
    if (!(await this.#service.promote(settings))) throw new Error('the promotion failed');
    await this.cut(false);
  }

  /**
   * Completes a cut and checks the store. With output, the cut releases a response that the program might have sent
   * just before the last request. Without, the store must still be one instant, because a failover would restore it.
   */
  async cut(has_output: boolean, beforePause?: () => void): Promise<void> {
    const { program } = this;
    const end_ms = performance.now() + TIMEOUT_MS;
    if (this.has_backlog) program.setPaused(true);
    for (let polled_ms = performance.now(); ;) {
      if (performance.now() - polled_ms > POLL_INTERVAL_MS) {
        await this.poll();
        polled_ms = performance.now();
      }
      const instant = program.now();
      const request = {
        has_output,
        paused: program.paused,
        is_held: false,
        // Release 0.5.0 sends attachments only with this field.
        ...{ format: 5 },
        window_bytes: 2 ** 19,
      };
      this.#log(`cut ${JSON.stringify(request)}`);
      const { outcome, chunks, needs_pause, reason } = await this.#request((service) => service.cut(request));
      this.#log(`${outcome} with ${chunks.length} chunks ${reason ?? ''}`);
      for (const [i, content] of chunks.entries()) {
        this.#submit(content, outcome === 'complete' && i === chunks.length - 1);
      }
      if (outcome === 'blocked') this.#environment.faults.disarm();
      if (needs_pause) beforePause?.();
      program.setPaused(needs_pause && outcome !== 'complete');
      if (outcome === 'complete') {
        this.has_backlog = false;
        return this.#check(has_output ? instant : undefined);
      }
      if (performance.now() > end_ms) {
        throw new Error(`a cut is still ${outcome} after ${TIMEOUT_MS} ms: ${reason ?? ''}`);
      }
    }
  }

  /** Releases a response without another cut, if the capture claims that the last one covers it. */
  async releaseIfLatest(): Promise<boolean> {
    const instant = this.program.now();
    this.#log('isLatest');
    const is_latest = await this.#request((service) => service.isLatest());
    if (is_latest) await this.#check(instant);
    return is_latest;
  }

  /** Runs the checks that the node requests every second. */
  async poll(): Promise<void> {
    const { pids } = this.program;
    this.#log('status');
    await this.#request((service) => service.status({ pids, entry: 0 }));
  }

  verifyDatabases(): Promise<void> {
    return this.#request((service) => runSliced(service.verifyDatabases()));
  }

  #request<T>(request: (service: DirectoryService) => Promise<T>): Promise<T> {
    return this.#environment.interceptor
      .during(() => request(this.#service))
      .catch((error: unknown) => {
        throw new EpochEnded(`the epoch has ended: ${String(error)}`, { cause: error });
      });
  }

  #submit(content: string, is_last: boolean): void {
    const chunk = this.#environment.subject.formatChunk({
      epoch: this.#epoch,
      no: ++this.#chunks,
      is_last,
      content,
    });
    const response = withAttachment(content, this.#scratch, [this.#scratch], () => this.#append(chunk));
    if (isAttachmentName(content)) this.attachments++;
    if (!response.includes('counts')) throw new Error('the replica rejected a chunk');
  }

  async #check(response_instant: number | undefined): Promise<void> {
    this.program.now();
    if (this.program.error !== undefined) throw this.program.error;
    if (response_instant !== undefined) this.responses++;
    await this.#oracle.check((this.#listing ??= listStore(this.#replica.store)), response_instant ?? 0);
  }

  /** SQLite's check passes over free pages, and over pages that the WAL supersedes. */
  compareDatabases(): void {
    for (const [path, { bytes }] of listDirectory(this.#top)) {
      if (/\.db(-journal)?$/.test(path) && this.#listing?.get(path)?.bytes.equals(bytes) !== true) {
        throw new Violation(`${path} differs from the store although the program is idle`);
      }
    }
  }

  /** Returns an error if the oracle rejects the directory itself, which is a bug in this test. */
  async #close(): Promise<Error | undefined> {
    try {
      await this.program.kill();
      await this.#service.release();
      await this.#oracle.check(listDirectory(this.#top), this.program.now());
      return this.program.error;
    } catch (error) {
      const text = `the oracle disagrees with the directory: ${(error as Error).message}`;
      return this.program.error ?? (error instanceof Violation ? new Error(text) : (error as Error));
    } finally {
      this.program.close();
      this.#replica.store.contents.forget();
      for (const path of [this.#top, this.#scratch]) rmSync(path, { recursive: true, force: true });
    }
  }
}
