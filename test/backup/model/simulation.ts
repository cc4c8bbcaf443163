import { Command } from 'commander';
import { formatAddress } from '../../../src/core/types/address.js';
import type { SeededRandom } from '../../support/random.js';
import { Violation } from '../../support/violation.js';
import { Bucket, BUCKET_URL } from './bucket.js';
import type { Machine } from './cluster.js';
import { readContents, type Contents } from './data-directory.js';
import type { Host } from './sandbox.js';
import { Process, type Scheduler } from './scheduler.js';
import type { Subject } from './subject.js';

/** Longer than any command takes, even if all its retries fail. */
const COMMAND_LIMIT_MS = 3_600_000;

/** A set of processes and a store, in their own virtual time. */
export class Simulation implements Host {
  readonly bucket: Bucket;
  membersAt: Host['membersAt'] = () => undefined;

  constructor(
    public subject: Subject,
    readonly scheduler: Scheduler,
    readonly random: SeededRandom,
    readonly trace: (line: string) => void,
    readonly key_file: string | undefined,
    objects?: Map<string, Buffer>,
  ) {
    this.bucket = new Bucket(scheduler, random, trace, objects);
  }

  /** Runs until `isDone`, or for `limit_ms`. Returns the last result of `isDone`. */
  run(limit_ms: number, isDone: () => boolean = () => false): Promise<boolean> {
    this.subject.sandbox.host = this;
    return this.scheduler.run(limit_ms, isDone);
  }

  /** Runs until `work` has ended in `process`. Returns an error if it fails or the process is killed. */
  async call<T>(process: Process, work: () => T | Promise<T>): Promise<T | Error> {
    let outcome: { readonly result: T | Error } | undefined;
    this.scheduler.after(0, process, () => {
      new Promise<T>((resolve) => resolve(work())).then(
        (result) => (outcome = { result }),
        (error: unknown) => (outcome = { result: error as Error }),
      );
    });
    if (!(await this.run(COMMAND_LIMIT_MS, () => outcome !== undefined || !process.is_alive))) {
      throw new Violation('progress', `${process.name} does not finish`);
    }
    return outcome === undefined ? new Error(`${process.name} was killed`) : outcome.result;
  }

  /** Runs `paxosd restore` into the machine's data directory, and reads the result. */
  restore(machine: Machine, flags: readonly string[]): Promise<Contents | Error> {
    const { name, address, data_dir, clock } = machine;
    const key = this.key_file === undefined ? [] : ['--backup-key', this.key_file];
    const args = [BUCKET_URL, ...flags, ...key, '--listen', formatAddress(address), '--data-dir', data_dir];
    return this.call(new Process(`${name} restore`, clock), async () => {
      const program = new Command().exitOverride();
      this.subject.addRebuilding(program);
      await program.parseAsync(['restore', ...args], { from: 'user' });
      return readContents(this.subject, data_dir);
    });
  }
}
