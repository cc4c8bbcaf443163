import { createHash } from 'node:crypto';
import { KvStore } from '../../../clients/typescript/index.js';
import { must } from '../../support/violation.js';
import type { Acknowledged } from '../faults/support/load.js';
import type { Cluster, LogEntry, TestNode } from '../../support/cluster.js';

/** Entries per read, so that a long log need not fit in memory. */
const CHUNK_ENTRIES = 10_000;

/** The limits of the session table (spec.md, "Limits"), which the audit implements independently. */
const MAX_SESSIONS = 4096;
const MAX_NUMBERS = 256;

/** A request that took effect. */
interface Executed {
  readonly entry: number;
  readonly request: string;
  readonly response: string;
}

interface Session {
  floor: number;
  readonly numbers: Set<number>;
}

/**
 * Derives the expected responses from the log alone. It reads the log from every node, compares the copies, and
 * applies the entries to its own session table and key-value store.
 */
export class Audit {
  readonly #sessions = new Map<number, Session>();
  #floor = 0;
  readonly #store = new KvStore();
  readonly #hash = createHash('sha256');
  /** Entries that were read, compared and folded. */
  checked = 0;
  duplicates = 0;
  no_ops = 0;
  /** Total length of the values read, in characters. */
  value_length = 0;

  /** Reads the new entries up to `count`, which every node must have. Returns their requests by `id:no`. */
  async read(cluster: Cluster, count: number): Promise<Map<string, Executed>> {
    must(count >= this.checked, `${count} entries are chosen, ${this.checked} were chosen before`);
    const executed = new Map<string, Executed>();
    while (this.checked < count) {
      const end = Math.min(count, this.checked + CHUNK_ENTRIES);
      const entries = await sameEverywhere(cluster, this.checked, end);
      for (const entry of entries) this.#fold(entry, executed);
      this.checked = end;
    }
    return executed;
  }

  /** Checks that the entries that were read earlier are unchanged on a node. */
  async readAgain(cluster: Cluster, node: TestNode): Promise<void> {
    const hash = createHash('sha256');
    for (let first = 0; first < this.checked; first += CHUNK_ENTRIES) {
      const entries = await cluster.log(node, Math.min(this.checked, first + CHUNK_ENTRIES), first);
      for (const entry of entries) hash.update(textOf(entry));
    }
    const [was, is] = [this.#hash.copy().digest('hex'), hash.digest('hex')];
    must(was === is, `the log of ${node.name} up to entry ${this.checked} has changed from ${was} to ${is}`);
  }

  #fold(log_entry: LogEntry, executed: Map<string, Executed>): void {
    const { entry, id, no, noset, value } = log_entry;
    this.#hash.update(textOf(log_entry));
    this.value_length += value.length;
    if (noset) {
      this.no_ops++;
      return;
    }
    if (!this.#isNew(id, no)) {
      this.duplicates++;
      return;
    }
    executed.set(`${id}:${no}`, { entry, request: value, response: this.#store.apply(value) });
  }

  /** Records a request in the table, and returns whether this entry executes it (spec.md, "Exactly-once execution"). */
  #isNew(id: number, no: number): boolean {
    const known = this.#sessions.get(id);
    if (known === undefined && id <= this.#floor) return false;
    if (known !== undefined && (known.numbers.has(no) || no <= known.floor)) return false;
    const session = known ?? { floor: -1, numbers: new Set<number>() };
    if (known === undefined && this.#sessions.size === MAX_SESSIONS) this.#forgetOldest();
    this.#sessions.delete(id);
    this.#sessions.set(id, session);
    session.numbers.add(no);
    if (session.numbers.size > MAX_NUMBERS) {
      session.floor = Math.min(...session.numbers);
      session.numbers.delete(session.floor);
    }
    return true;
  }

  #forgetOldest(): void {
    for (const id of this.#sessions.keys()) {
      this.#sessions.delete(id);
      this.#floor = Math.max(this.#floor, id);
      return;
    }
  }
}

function textOf({ entry, id, no, noset, value }: LogEntry): string {
  return JSON.stringify([entry, id, no, noset, value]);
}

/** Reads entries from every node, and checks that they are equal and contiguous. */
async function sameEverywhere(cluster: Cluster, first: number, end: number): Promise<LogEntry[]> {
  const logs = await Promise.all(cluster.nodes.map((node) => cluster.log(node, end, first)));
  const [one = []] = logs;
  for (const [i, log] of logs.entries()) {
    const at = log.findIndex((entry, k) => textOf(entry) !== textOf(one[k] ?? entry));
    must(at < 0, () => {
      const name = cluster.nodes[i]?.name ?? '';
      return `logs differ: ${name} has ${textOf(log[at]!)}, ${cluster.nodes[0]?.name ?? ''} ${textOf(one[at]!)}`;
    });
  }
  must(
    one.every(({ entry }, k) => entry === first + k),
    `the log has a gap between ${first} and ${end}`,
  );
  return one;
}

/** Checks that each response comes from the one entry that executed its request. */
export function expectOnce(
  acknowledged: readonly Acknowledged[],
  executed: ReadonlyMap<string, Executed>,
): void {
  const requests = new Map<number, string>();
  for (const { value: request, answer } of acknowledged) {
    const { id, no, entry, value: response } = answer;
    const name = `request ${no} of session ${id} (${request})`;
    const found = executed.get(`${id}:${no}`);
    must(found !== undefined, `${name} was acknowledged but is not in the log`);
    must(
      found.entry === entry,
      `${name} was acknowledged for entry ${entry}, but executed by ${found.entry}`,
    );
    must(found.request === request, `${name} is logged as ${found.request}`);
    must(found.response === response, `${name} returned ${response}, but the log yields ${found.response}`);
    const other = requests.get(entry);
    must(other === undefined, `entry ${entry} acknowledges two requests: ${other ?? ''} and ${name}`);
    requests.set(entry, name);
  }
}
