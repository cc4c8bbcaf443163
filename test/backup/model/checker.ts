import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { SeededRandom } from '../../support/random.js';
import { Violation } from '../../support/violation.js';
import type { Cluster } from './cluster.js';
import type { Contents, Write } from './data-directory.js';
import { Scheduler } from './scheduler.js';
import { Simulation } from './simulation.js';

/** A write that was acknowledged while all clocks of its cluster were correct, and then uploaded. */
export interface Point {
  readonly cluster: Cluster;
  readonly write: Write;
  readonly time_ms: number;
  /** The timeline that received it. */
  readonly timeline: string;
}

export const atFlags = ({ time_ms }: Point): string[] => ['--at', new Date(time_ms).toISOString()];

export function summarize(writes: readonly Write[]): string {
  return writes.length === 0 ? 'no writes' : `${writes.length} writes up to ${writes.at(-1)!.value}`;
}

function isPrefix(writes: readonly Write[], of: readonly Write[]): boolean {
  return writes.every(({ value }, i) => value === of[i]?.value);
}

/** Compares the results of restores with the writes of the clusters. It reads only the names of stored objects. */
export class Checker {
  /** In the order of their creation. */
  readonly clusters: Cluster[] = [];
  readonly points: Point[] = [];
  has_wrong_clock = false;
  /** The flags that select the latest state. They name a timeline while a rival makes the choice ambiguous. */
  latest_flags: readonly string[] = [];
  /** The result of the last restore without `--at`. */
  #latest: { readonly cluster: Cluster; readonly writes: readonly Write[] } | undefined;
  #checked = '';
  #premature_deletion: Violation | undefined;
  /** The number of clusters at the last call of `recordRival`. */
  #rival_at: number | undefined;

  constructor(
    private readonly simulation: Simulation,
    private readonly directory: string,
    private readonly retain_ms: number,
  ) {}

  get has_backup(): boolean {
    return this.#latest !== undefined;
  }

  /** Whether the operator may have to choose between two clusters. The upload of a chosen state ends that. */
  get has_rival(): boolean {
    const isChosen = ({ origin, uploaded }: Cluster): boolean => origin === 'rewound' && uploaded > 0;
    return this.#rival_at !== undefined && !this.clusters.slice(this.#rival_at).some(isChosen);
  }

  /** Call when the store may have received entries that the current cluster lacks. */
  recordRival(): void {
    this.#rival_at = this.clusters.length;
  }

  /** An attachment must outlive every segment with its entry, even one that the retention period no longer needs. */
  recordDeletion(key: string): void {
    const [timeline, kind, name = ''] = key.split('/');
    const hasEntry = (other: string): boolean => {
      const [, first, end] = /\/log\/(\d+)-(\d+)/.exec(other) ?? [];
      return (
        other.startsWith(`${timeline}/`) && Number(first) <= parseInt(name) && parseInt(name) < Number(end)
      );
    };
    const segment =
      kind === 'attachments' ? [...this.simulation.bucket.objects.keys()].find(hasEntry) : undefined;
    if (segment !== undefined) {
      this.#premature_deletion ??= new Violation('attachments', `${key} is deleted before ${segment}`);
    }
  }

  /** Restores the latest state from a copy of the store. */
  async checkLatest(): Promise<void> {
    if (this.#premature_deletion !== undefined) throw this.#premature_deletion;
    const { bucket, trace } = this.simulation;
    const version = [bucket.changes, ...this.clusters.map(({ uploaded }) => uploaded)].join();
    if (version === this.#checked) return;
    this.#checked = version;
    this.latest_flags = [];
    let result = await this.#restoreCopy([]);
    if (result instanceof Error && this.has_rival && result.message.includes('several clusters')) {
      result = await this.#chooseTimeline(result);
    }
    if (result instanceof Error) {
      if (this.#latest === undefined && this.clusters.every(({ uploaded }) => uploaded === 0)) return;
      throw new Violation('restorable', `a restore fails: ${result.message}`);
    }
    this.#latest = { cluster: this.requireLatest(result), writes: result.writes };
    trace(`check: a restore returns ${summarize(result.writes)}`);
  }

  /** Throws unless `contents` may be the result of a restore without `--at`. Returns their cluster. */
  requireLatest(contents: Contents): Cluster {
    requireUsable(contents);
    const cluster = this.#sourceOf(contents.writes);
    if (cluster !== undefined) return cluster;
    const found = `a restore returns ${summarize(contents.writes)}`;
    const unrelated = this.clusters.findLast(
      ({ origin, writes }) => origin === 'unrelated' && isPrefix(contents.writes, writes),
    );
    if (unrelated !== undefined) {
      throw new Violation('no-replacement', `${found}: cluster ${unrelated.name} has replaced the backup`);
    }
    const { name, writes, acknowledged } = this.#last_uploader ?? this.clusters[0]!;
    throw new Violation(
      'latest',
      `${found}. The previous one returned ${summarize(this.#latest?.writes ?? [])}, ` +
        `and ${name} has reported ${summarize(writes.slice(0, acknowledged))} as uploaded`,
    );
  }

  /** Restores the time of a write from a copy of the store. */
  async checkPoint(point: Point): Promise<void> {
    const result = await this.#restoreCopy(atFlags(point));
    this.requirePoint(point, result);
    const is_retained = this.simulation.scheduler.now_ms - point.time_ms <= this.retain_ms;
    if (!(result instanceof Error) || !is_retained || this.#rival_at !== undefined) return;
    // A wrong clock can leave the choice of the timeline to the operator, but never prevents the restore.
    const flags = [...atFlags(point), '--timeline', point.timeline];
    const chosen = /several timelines|has a gap/.test(result.message)
      ? await this.#restoreCopy(flags)
      : result;
    if (chosen instanceof Error) {
      throw new Violation('point-in-time', `restore ${flags.join(' ')} fails: ${chosen.message}`);
    }
    this.requirePoint(point, chosen);
  }

  /** After a wrong clock, `--at` may need `--timeline` or include later writes, but must not omit earlier ones. */
  requirePoint(point: Point, result: Contents | Error): void {
    const { cluster, write, time_ms } = point;
    const command = `restore ${atFlags(point).join(' ')}`;
    const is_exact = !this.has_wrong_clock && this.#rival_at === undefined;
    if (result instanceof Error) {
      if (!is_exact || this.simulation.scheduler.now_ms - time_ms > this.retain_ms) return;
      throw new Violation('point-in-time', `${command} fails within the retention period: ${result.message}`);
    }
    requireUsable(result);
    // A rewound cluster with a wrong clock can give the same time to a state that lacks the write.
    if (this.has_wrong_clock && this.clusters.some(({ origin }) => origin === 'rewound')) return;
    const expected = cluster.writes.slice(0, cluster.writes.indexOf(write) + 1);
    if (isPrefix(expected, result.writes) && (!is_exact || result.writes.length === expected.length)) return;
    throw new Violation(
      'point-in-time',
      `${command} returns ${summarize(result.writes)} instead of ${summarize(expected)}`,
    );
  }

  /** The last cluster that has reported the upload of a state that its predecessor's backup does not end with. */
  get #last_uploader(): Cluster | undefined {
    return this.clusters.findLast(({ origin, uploaded, acknowledged, inherited }) =>
      origin === 'restored' ? acknowledged > inherited : origin !== 'unrelated' && uploaded > 0,
    );
  }

  /**
   * A restore may pass to a later cluster, whose initial state was checked when it was created, but never to an
   * earlier one. Within a cluster it includes the previous result and every reported upload.
   */
  #sourceOf(writes: readonly Write[]): Cluster | undefined {
    const { clusters } = this;
    const first = Math.max(
      0,
      ...[this.#latest?.cluster, this.#last_uploader].map((one) => clusters.indexOf(one!)),
    );
    return clusters.slice(first).find((cluster) => {
      const previous = cluster === this.#latest?.cluster ? this.#latest.writes.length : 0;
      const least = Math.max(previous, cluster.inherited, cluster.acknowledged);
      return cluster.origin !== 'unrelated' && writes.length >= least && isPrefix(writes, cluster.writes);
    });
  }

  /** The refusal must offer a timeline with the latest state. */
  async #chooseTimeline(refusal: Error): Promise<Contents | Error> {
    for (const [, name] of [...refusal.message.matchAll(/^ {2}(\S+): /gm)].reverse()) {
      this.latest_flags = ['--timeline', name!];
      const result = await this.#restoreCopy(this.latest_flags);
      if (!(result instanceof Error) && this.#sourceOf(result.writes) !== undefined) return result;
    }
    return refusal;
  }

  async #restoreCopy(flags: readonly string[]): Promise<Contents | Error> {
    const { subject, scheduler, bucket, key_file } = this.simulation;
    const [time, objects] = [new Scheduler(scheduler.now_ms), new Map(bucket.objects)];
    const copy = new Simulation(subject, time, new SeededRandom(0), () => undefined, key_file, objects);
    const data_dir = join(this.directory, 'check');
    const address = { address: '127.0.0.1', port: '7000' };
    const result = await copy.restore({ name: 'check', address, data_dir, clock: { offset_ms: 0 } }, flags);
    rmSync(data_dir, { recursive: true, force: true });
    return result;
  }
}

/** A restored node must have a quorum alone, and must not expose writes that a key has protected. */
function requireUsable({ identity, membership, has_key, writes }: Contents): void {
  if (membership.voters.length !== 1 || membership.voters[0]! + 1 !== identity.joined?.id) {
    throw new Violation('usable', 'the restored member is not the only voter');
  }
  if (writes.at(-1)?.has_key === true && !has_key) {
    throw new Violation(
      'usable',
      `the restored node needs no key, but ${writes.at(-1)!.value} was written with one`,
    );
  }
}
