import type { PutResult } from '../../../../src/object-store/object-store.js';
import type { TiebreakerStore } from '../../../../src/cluster/tiebreaker/store-probe.js';
import type { BucketPlan } from './plan.js';
import { Random } from './random.js';
import type { World } from './world.js';

/** A delayed request arrives within this time, often long after its sender has given up. */
export const LONGEST_DELAY_MS = 20_000;

/** The deadline of the first attempt in `S3Store`. */
const TIMEOUT_MS = 5_000;

/** With stale reads, an object may be invisible for this long. */
const STALE_MS = 10_000;

/** A probe has dozens of requests, and would hardly ever complete at the usual rate of faults. */
const PROBE_FAULT_SHARE = 0.02;

/** The part of a simulated process that receives responses. */
interface Requester {
  arrive(happens: () => void): void;
  readonly machine: { readonly index: number };
}

/** An object store that loses, delays and reorders requests and responses, and may lack one guarantee. */
export class SimulatedBucket {
  readonly #objects = new Map<string, { readonly body: Buffer; readonly at_ms: number }>();
  /** The time until which each node cannot reach the store. */
  readonly #outages = new Map<number, number>();
  /** The time until which the requests of each node are retransmitted, and so only delayed. */
  readonly #stalls = new Map<number, number>();
  readonly #random: Random;

  constructor(
    private readonly world: World,
    private readonly plan: BucketPlan,
  ) {
    this.#random = new Random(world.plan.seed, 'bucket');
  }

  disconnect(node: number, for_ms: number): void {
    this.#outages.set(node, this.world.schedule.now_ms + for_ms);
  }

  /** Unlike `disconnect`, this fails no request before its deadline, and also applies to a calm world. */
  stall(node: number, for_ms: number): void {
    this.#stalls.set(node, this.world.schedule.now_ms + for_ms);
  }

  storeFor(requester: Requester): TiebreakerStore {
    return {
      url: 's3://simulated',
      put: (key, body, { if_absent = false } = {}) =>
        this.#request(requester, key, () => this.#put(key, Buffer.from(body), if_absent)),
      get: (key) => this.#request(requester, key, () => this.#get(key)),
      delete: (key) => this.#request(requester, key, () => void this.#objects.delete(key)),
    };
  }

  #put(key: string, body: Buffer, if_absent: boolean): PutResult {
    const { flaw } = this.plan;
    const known = this.#objects.get(key);
    if (if_absent && flaw === 'rejects-condition') return 'unsupported';
    if (if_absent && known !== undefined && flaw !== 'ignores-condition') return 'exists';
    this.#objects.set(key, { body, at_ms: known?.at_ms ?? this.world.schedule.now_ms });
    return 'stored';
  }

  #get(key: string): Buffer | undefined {
    const { calm, schedule } = this.world;
    const object = this.#objects.get(key);
    if (object === undefined || this.plan.flaw !== 'stale-reads' || calm) return object?.body;
    const may_be_stale = !key.endsWith('/marker') || this.#random.chance(0.1);
    return may_be_stale && schedule.now_ms - object.at_ms < STALE_MS ? undefined : object.body;
  }

  #request<T>(requester: Requester, key: string, execute: () => T): Promise<T> {
    const { world, plan } = this;
    const { schedule, counters, trace } = world;
    const random = this.#random;
    const { index } = requester.machine;
    const is_probe = key.includes('/probe/');
    const happens = (fault: string): boolean => {
      const is_hit = !world.calm && random.chance(plan.faults * (is_probe ? PROBE_FAULT_SHARE : 1));
      if (is_hit) counters.add(`fault: bucket ${fault}`);
      return is_hit;
    };
    const delay_ms = (): number =>
      happens('delay') ? random.spread(100, LONGEST_DELAY_MS) : random.between(1, 30);
    return new Promise((resolve, reject) => {
      const respond = (settle: () => void): void =>
        requester.arrive(() => {
          world.stir();
          settle();
        });
      const fail = (): void => respond(() => reject(new Error('the request failed')));
      const timeout = schedule.after(TIMEOUT_MS, fail);
      const is_cut = !world.calm && schedule.now_ms < (this.#outages.get(index) ?? 0);
      if (is_cut || happens('request lost')) return void schedule.after(random.spread(1, 10_000), fail);
      const stall_ms = Math.max(0, (this.#stalls.get(index) ?? 0) - schedule.now_ms);
      schedule.after(stall_ms + delay_ms(), () => {
        const result = execute();
        if (!is_probe) trace.note('bucket', index, key, String(result));
        if (happens('response lost')) return void schedule.after(random.spread(1, 10_000), fail);
        schedule.after(delay_ms(), () => {
          timeout.cancelled = true;
          respond(() => resolve(result));
        });
      });
    });
  }
}
