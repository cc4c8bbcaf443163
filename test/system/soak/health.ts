import { readdirSync, readFileSync } from 'node:fs';
import type { Cluster, TestNode } from '../../support/cluster.js';
import { firstGroup } from '../../support/patterns.js';
import { eventually } from '../../support/process.js';
import { must } from '../../support/violation.js';

/** Several times the memory of an idle node. A node whose memory grows with the log reaches it. */
export const MAX_RSS_BYTES = 512 * 1024 * 1024;

/** Descriptors that a node may have gained while only the load is connected. */
const SPARE_DESCRIPTORS = 48;

/** Bytes of the journal per entry beside its value, on one node: its records and the group's frames. */
const MAX_ENTRY_BYTES = 2_048;

/** Segments that are prepared, begun or copied. */
const SPARE_JOURNAL_BYTES = 8 * 1024 * 1024;

/** Campaigns per fault and per check. More indicate that candidates preempt each other. */
const TRIES_PER_FAULT = 12;

/** The resource usage at one check. */
export interface Health {
  readonly rss_bytes: number;
  readonly peak_rss_bytes: number;
  readonly descriptors: number;
  readonly journal_bytes: number;
  /** Elections won, and campaigns, since the last check. */
  readonly elections: number;
  readonly tries: number;
  /** The growth of the highest promised round since then. */
  readonly rounds: number;
}

function descriptorsOf({ process: { pid } }: TestNode): number {
  return readdirSync(`/proc/${pid}/fd`).length;
}

/** A field of `/proc/PID/status`, in bytes. */
function memoryOf({ process: { pid } }: TestNode, field: 'VmRSS' | 'VmHWM'): number {
  const status = readFileSync(`/proc/${pid}/status`, 'utf8');
  return Number(firstGroup(new RegExp(`^${field}:\\s+(\\d+) kB`, 'm'), status)) * 1024;
}

/** Counts the new log lines with a code. */
class LogCounter {
  /** The offset that was read, per process. */
  readonly #read = new WeakMap<object, number>();

  count(nodes: readonly TestNode[], code: string): number {
    const mark = `"code":"${code}"`;
    let found = 0;
    for (const run of nodes.flatMap(({ incarnations }) => incarnations)) {
      const text = run.stderr;
      for (let at = text.indexOf(mark, this.#read.get(run) ?? 0); at >= 0; at = text.indexOf(mark, at + 1)) {
        found++;
      }
      this.#read.set(run, text.length);
    }
    return found;
  }
}

/** Checks the resources that must stay bounded however long a cluster runs. */
export class ResourceMonitor {
  readonly #standing = new LogCounter();
  readonly #leading = new LogCounter();
  #descriptors = 0;
  #round = 0;

  constructor(readonly cluster: Cluster) {}

  /** Records the baseline before the first fault. */
  async begin(): Promise<void> {
    this.#descriptors = Math.max(...this.cluster.nodes.map(descriptorsOf));
    await this.#examine();
  }

  /** Throws a Violation if anything has grown past its bound after `faults` faults. */
  async check(faults: number, entries: number, value_length: number): Promise<Health> {
    await this.#expectFewDescriptors();
    const health = await this.#examine();
    const { peak_rss_bytes, journal_bytes, tries, rounds } = health;
    must(peak_rss_bytes <= MAX_RSS_BYTES, `a node took ${peak_rss_bytes} bytes, more than ${MAX_RSS_BYTES}`);
    const max_journal_bytes = SPARE_JOURNAL_BYTES + value_length * 2 + entries * MAX_ENTRY_BYTES;
    must(
      journal_bytes <= max_journal_bytes,
      `a journal of ${entries} entries has ${journal_bytes} bytes, more than ${max_journal_bytes}`,
    );
    const max_tries = TRIES_PER_FAULT * (faults + 1);
    must(tries <= max_tries, `${tries} campaigns after ${faults} faults, more than ${max_tries}`);
    const max_rounds = 2 * this.cluster.nodes.length * tries;
    must(rounds <= max_rounds, `rounds grew by ${rounds} in ${tries} tries, more than ${max_rounds}`);
    return health;
  }

  async #expectFewDescriptors(): Promise<void> {
    const max = this.#descriptors + SPARE_DESCRIPTORS;
    const seen = (): number[] => this.cluster.nodes.map(descriptorsOf);
    const areFew = (): true | undefined => seen().every((count) => count <= max) || undefined;
    await eventually(`at most ${max} descriptors per node`, areFew, { seen });
  }

  async #examine(): Promise<Health> {
    const { nodes } = this.cluster;
    const statuses = await Promise.all(nodes.map((node) => node.until('its status', () => true)));
    const round = Math.max(...statuses.map(({ promised_round }) => promised_round));
    const rounds = round - this.#round;
    this.#round = round;
    return {
      rss_bytes: Math.max(...nodes.map((node) => memoryOf(node, 'VmRSS'))),
      peak_rss_bytes: Math.max(...nodes.map((node) => memoryOf(node, 'VmHWM'))),
      descriptors: Math.max(...nodes.map(descriptorsOf)),
      journal_bytes: Math.max(...statuses.map(({ journal }) => journal.bytes)),
      elections: this.#leading.count(nodes, 'leading'),
      tries: this.#standing.count(nodes, 'standing'),
      rounds,
    };
  }
}
