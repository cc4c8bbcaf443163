/**
 * Three voters with `--app` on the links of the replication model. There is no program to move, so only the real
 * trials and `excludedVoters` decide. A request passes from a node to the leader, which stores and replicates a
 * write, and then responds. An election is only a delay, after which the clients retry.
 */
import { excludedVoters, SETTLE_MS, type VoterReport } from '../../../src/cluster/members/isolation.js';
import { DELAYED_MS } from '../../../src/cluster/members/link-trials.js';
import { DEFAULT_TIMES } from '../../../src/core/state/state.js';
import { agentIndex } from '../../../src/core/types/ids.js';
import { Schedule } from '../../system/simulator/world/schedule.js';
import { SLOW_PACE_MS } from './cluster.js';
import type { SlowParts } from './matrix.js';
import { Traffic } from './traffic.js';

const NODES = [0, 1, 2].map(agentIndex);
const POLL_MS = 100;

/** The time between a client's response and its next request. */
const THINK_MS = 100;

/** A request without `write_bytes` is a read. */
export interface Request {
  readonly write_bytes: number;
  readonly response_bytes: number;
}

interface Client {
  readonly node: number;
  readonly request: Request;
  /** When its request began; undefined between two. */
  began_ms: number | undefined;
}

export class AppCluster {
  readonly schedule = new Schedule();
  readonly traffic: Traffic;
  leader = 0;
  elections = 0;
  responses = 0;
  /** When a request that had waited for `DELAYED_MS` last existed. */
  delayed_at_ms = 0;
  readonly #clients: Client[] = [];
  readonly #disks = NODES.map(() => ({ flush_ms: 1, slow_since_ms: Infinity }));
  /** These cancel the transfers and flushes of the current leader. */
  readonly #cancellations: (() => unknown)[] = [];
  #excluded_ms = 0;

  constructor(link_rate: number) {
    this.traffic = new Traffic(this.schedule, NODES.length, link_rate, () => false);
    this.#poll();
  }

  advance(ms: number): void {
    const end_ms = this.schedule.now_ms + ms;
    while (this.schedule.step(end_ms));
  }

  slowDown(node: number, { link, flush_ms }: SlowParts): void {
    Object.assign(this.traffic.links[node]!, link);
    if (flush_ms !== undefined) this.#disks[node] = { flush_ms, slow_since_ms: this.schedule.now_ms };
  }

  /** Adds a client of `node` that repeats its request. */
  addClient(node: number, request: Request): void {
    const client = { node, request, began_ms: undefined };
    this.#clients.push(client);
    this.#request(client);
  }

  #request(client: Client): void {
    const { node, request } = client;
    client.began_ms ??= this.schedule.now_ms;
    const respond = (): void =>
      this.#send(this.leader, node, request.response_bytes, () => {
        client.began_ms = undefined;
        this.responses++;
        this.#after(THINK_MS, () => this.#request(client));
      });
    if (request.write_bytes === 0) return respond();
    this.#send(node, this.leader, request.write_bytes, () => this.#commit(request.write_bytes, respond));
  }

  /** The slowest follower's transfer ends with the commit, because it catches up without delaying a client. */
  #commit(bytes: number, onCommit: () => void): void {
    let votes = 0;
    const store = (node: number): void =>
      this.#after(this.#disks[node]!.flush_ms, () => {
        votes++;
        if (votes !== 2) return;
        for (const cancel of transfers) cancel();
        onCommit();
      });
    const transfers = NODES.filter((node) => node !== this.leader).map((node) =>
      this.traffic.send(this.leader, node, bytes, [this.leader], () => store(node)),
    );
    this.#cancellations.push(...transfers);
    store(this.leader);
  }

  /** Only the leader times a client's transfer. */
  #send(from: number, to: number, bytes: number, onComplete: () => void): void {
    if (from === to) onComplete();
    else this.#cancellations.push(this.traffic.send(from, to, bytes, [this.leader], onComplete));
  }

  #after(ms: number, action: () => void): void {
    const event = this.schedule.after(ms, action);
    this.#cancellations.push(() => (event.cancelled = true));
  }

  #reportOf(node: number): VoterReport {
    const has_slow_disk = this.schedule.now_ms - this.#disks[node]!.slow_since_ms >= SLOW_PACE_MS;
    return { faults: new Map(), pace: has_slow_disk || this.traffic.isSlow(node) ? 'slow' : 'fast' };
  }

  #poll(): void {
    this.schedule.after(POLL_MS, () => this.#poll());
    const { now_ms } = this.schedule;
    if (this.#clients.some(({ began_ms = now_ms }) => now_ms - began_ms >= DELAYED_MS)) {
      this.delayed_at_ms = now_ms;
    }
    const excluded = excludedVoters({
      reports: new Map(NODES.map((node) => [node, this.#reportOf(node)])),
      voters: NODES.length,
      canServe: () => true,
      isExcluded: () => false,
    });
    this.#excluded_ms = excluded.has(agentIndex(this.leader)) ? this.#excluded_ms + POLL_MS : 0;
    if (this.#excluded_ms >= SETTLE_MS) this.#elect(NODES.find((node) => !excluded.has(node))!);
  }

  #elect(leader: number): void {
    for (const cancel of this.#cancellations.splice(0)) cancel();
    this.leader = leader;
    this.elections++;
    for (const client of this.#clients) {
      this.#after(DEFAULT_TIMES.leader_timeout_ms, () => this.#request(client));
    }
  }
}
