import { expect } from 'chai';
import { setTimeout as pause } from 'node:timers/promises';
import type { Cluster, LogEntry, TestNode } from '../../../support/cluster.js';
import { executedIn, type Acknowledged } from './load.js';
import { seenNext } from './versioned-kvapp.js';

/** The content of a version entry (spec.md, "Application versions"). */
interface Named {
  readonly version: string;
  readonly from?: number;
}

function namedIn({ id, value }: LogEntry): Named | undefined {
  if (id !== 0 || !value.startsWith('{"cluster"')) return undefined;
  return (JSON.parse(value) as { app?: Named }).app;
}

/** A version of `versioned-kvapp` is named `NUMBER-RULE`. */
export function versionName(number: number, rule: string): string {
  return `${number}-${rule}`;
}

/**
 * Computes the response to each entry from the log alone, using the rule of the version that is active for the entry
 * and the digest of all earlier entries.
 */
export function expectedResponses(log: readonly LogEntry[]): Map<number, string> {
  const executed = new Set(executedIn(log).values());
  const responses = new Map<number, string>();
  /** The digest before each entry. */
  const before: string[] = [];
  let rule = '';
  const decide = (from: number, end: number): void => {
    let seen = before[from] ?? '';
    for (let entry = from; entry < end; entry++) {
      before[entry] = seen;
      const one = log[entry];
      if (one === undefined || !executed.has(one)) continue;
      seen = seenNext(seen, rule, one.value);
      responses.set(entry, seen);
    }
    before[end] = seen;
  };
  for (const [entry, one] of log.entries()) {
    const named = namedIn(one);
    if (named !== undefined) {
      rule = named.version.slice(named.version.indexOf('-') + 1);
      decide(named.from ?? 0, entry);
    }
    decide(entry, entry + 1);
  }
  return responses;
}

/** Expects that every acknowledged response matches the log. Returns the number of version entries. */
export function expectResponsesMatchLog(
  log: readonly LogEntry[],
  acknowledged: readonly Acknowledged[],
): number {
  const responses = expectedResponses(log);
  for (const { answer, value, read } of acknowledged) {
    if (read === true) continue;
    const { seen } = JSON.parse(answer.value) as { seen?: string };
    expect(seen, `the response to ${value}, entry ${answer.entry}`).to.equal(responses.get(answer.entry));
  }
  return log.filter((one) => namedIn(one) !== undefined).length;
}

const POLL_MS = 200;

/** Collects a cluster's complete log while the nodes compact theirs. */
export class LogCollector {
  readonly #log: LogEntry[] = [];
  readonly #all: Cluster;
  #going = true;
  readonly #loop: Promise<void>;

  constructor(all: Cluster) {
    this.#all = all;
    this.#loop = this.#run();
  }

  async #run(): Promise<void> {
    while (this.#going) {
      // A node may be paused or dead; the others have the same log.
      for (const node of this.#all.running) await this.#fetch(node).catch(() => undefined);
      await pause(POLL_MS);
    }
  }

  async #fetch(node: TestNode): Promise<void> {
    const { entries, snapshots } = (await node.status()) ?? {};
    const { length } = this.#log;
    if (entries === undefined || entries.chosen <= length || (snapshots?.log_from ?? 0) > length) return;
    for (const one of await this.#all.log(node, entries.chosen, length)) {
      expect(one.entry, 'the next entry of the log').to.equal(this.#log.length);
      this.#log.push(one);
    }
  }

  /** Returns the complete log. Call it when no request is in flight. */
  async finish(): Promise<readonly LogEntry[]> {
    const count = await this.#all.settled();
    this.#going = false;
    await this.#loop;
    for (const node of this.#all.running) await this.#fetch(node);
    expect(this.#log.length, 'entries of the log').to.be.at.least(count);
    return this.#log;
  }
}
