import { readdirSync } from 'node:fs';
import { crc32 } from 'node:zlib';
import { SeededRandom } from '../../support/random.js';
import { storeCase } from './corpus.js';
import { kindOf, type Outcome, type Target } from './target.js';

/** The size of each pool of accepted and rejected inputs. New inputs replace old ones. */
const MAX_KEPT = 2_000;

/** Longer inputs are run but not pooled, because they would dominate the run time. */
const MAX_KEPT_BYTES = 2_000;

/** The maximum number of runs while shrinking a failing input. */
const MAX_SHRINKING_RUNS = 5_000;

/** The maximum number of distinct signatures. Beyond it, no input counts as new. */
const MAX_SIGNATURES = 100_000;

/** The resource usage of the process at one moment. */
export interface Sample {
  readonly cases: number;
  readonly rss_bytes: number;
  readonly heap_bytes: number;
  readonly descriptors: number;
}

export interface Failure {
  readonly target: string;
  readonly kind: string;
  readonly message: string;
  /** The file with the shrunk input. */
  readonly file: string;
}

export interface Report {
  /** The number of pooled inputs at the end, including seeds. */
  readonly kept: number;
  readonly cases: number;
  readonly took_ms: number;
  /** Outcome counts per input or per message, by target and code. */
  readonly codes: ReadonlyMap<string, number>;
  readonly samples: readonly Sample[];
  readonly failure: Failure | undefined;
}

/** The probability of mutating an accepted input. Inputs that are rejected early rarely lead to new outcomes. */
const ACCEPTED_SHARE = 0.7;

/** A target and the inputs that produced new outcomes for it. */
class Pool {
  readonly #accepted: Buffer[] = [];
  readonly #rejected: Buffer[] = [];
  /** Checksums of the signatures, because the strings would use most of the memory. */
  readonly #signatures = new Set<number>();
  #next = 0;

  private constructor(readonly target: Target) {}

  /** Runs the seeds to sort them into accepted and rejected inputs. */
  static async of(target: Target): Promise<Pool> {
    const pool = new Pool(target);
    for (const seed of target.seeds) {
      const { isAccepted } = await target.run(seed);
      (isAccepted ? pool.#accepted : pool.#rejected).push(seed);
    }
    return pool;
  }

  get size(): number {
    return this.#accepted.length + this.#rejected.length;
  }

  pick(random: SeededRandom): Buffer {
    const is_accepted =
      this.#rejected.length === 0 || (this.#accepted.length > 0 && random.chance(ACCEPTED_SHARE));
    return random.pick(is_accepted ? this.#accepted : this.#rejected);
  }

  /** Adds an input to the pool if its outcome is new. */
  note(bytes: Buffer, { signature, isAccepted }: Outcome): void {
    if (bytes.length > MAX_KEPT_BYTES) return;
    const checksum = crc32(signature);
    if (this.#signatures.has(checksum) || this.#signatures.size >= MAX_SIGNATURES) return;
    this.#signatures.add(checksum);
    const list = isAccepted ? this.#accepted : this.#rejected;
    // Copies the bytes, so that a slice does not retain its parent buffer.
    if (list.length < MAX_KEPT) list.push(Buffer.from(bytes));
    else list[this.#next++ % MAX_KEPT] = Buffer.from(bytes);
  }
}

/** The garbage collector, if the process was started with `--expose-gc`. */
const collect = (globalThis as { gc?: () => void }).gc;

export function sample(cases: number): Sample {
  collect?.();
  const { rss, heapUsed } = process.memoryUsage();
  return { cases, rss_bytes: rss, heap_bytes: heapUsed, descriptors: readdirSync('/proc/self/fd').length };
}

/** Returns the error of an input and its kind, or undefined if the input passes. */
async function failureOf(
  target: Target,
  bytes: Buffer,
): Promise<{ kind: string; error: unknown } | undefined> {
  try {
    await target.run(bytes);
    return undefined;
  } catch (error) {
    return { kind: kindOf(error), error };
  }
}

/** Returns the smallest input found that fails with the same kind of error. */
export async function shrink(target: Target, bytes: Buffer, kind: string): Promise<Buffer> {
  let smallest = bytes;
  let runs = 0;
  for (let found = true; found;) {
    found = false;
    for (const candidate of target.smaller(smallest)) {
      if (++runs > MAX_SHRINKING_RUNS) return smallest;
      if (candidate.equals(smallest) || (await failureOf(target, candidate))?.kind !== kind) continue;
      smallest = candidate;
      found = true;
      break;
    }
  }
  return smallest;
}

function pickPool(pools: readonly Pool[], random: SeededRandom): Pool {
  let left = random.next() * pools.reduce((sum, { target }) => sum + target.weight, 0);
  for (const pool of pools) {
    left -= pool.target.weight;
    if (left < 0) return pool;
  }
  return random.pick(pools);
}

export interface FuzzOptions {
  readonly cases: number;
  readonly seed: number;
  /** The directory for a failing input. Defaults to the regression corpus. */
  readonly corpus?: string;
  readonly onSample?: (sample: Sample) => void;
}

/** Runs `cases` inputs generated from `seed`. Stops at the first failure, which is shrunk and stored in `corpus`. */
export async function fuzz(
  targets: readonly Target[],
  { cases, seed, corpus, onSample }: FuzzOptions,
): Promise<Report> {
  const random = new SeededRandom(seed);
  const pools = await Promise.all(targets.map((target) => Pool.of(target)));
  const codes = new Map<string, number>();
  const samples: Sample[] = [];
  const began_ms = performance.now();
  const quarter = Math.max(1, Math.floor(cases / 4));
  const measure = (): void => {
    const measured = sample(done);
    samples.push(measured);
    onSample?.(measured);
  };
  let failure: Failure | undefined;
  let done = 0;
  for (; done < cases && failure === undefined; done++) {
    if (done % quarter === 0) measure();
    const pool = pickPool(pools, random);
    const { target } = pool;
    const bytes = target.mutate(pool.pick(random), pool.pick(random), random);
    try {
      // Awaiting a synchronous result would cost a microtask per case.
      const outcome = target.run(bytes);
      const result = outcome instanceof Promise ? await outcome : outcome;
      for (const code of result.codes) {
        const name = `${target.name}: ${code}`;
        codes.set(name, (codes.get(name) ?? 0) + 1);
      }
      pool.note(bytes, result);
    } catch (error) {
      failure = await explain(target, bytes, error, corpus);
    }
  }
  measure();
  const kept = pools.reduce((sum, pool) => sum + pool.size, 0);
  return { kept, cases: done, took_ms: performance.now() - began_ms, codes, samples, failure };
}

async function explain(target: Target, bytes: Buffer, error: unknown, corpus?: string): Promise<Failure> {
  const kind = kindOf(error);
  const small = await shrink(target, bytes, kind);
  const found = await failureOf(target, small);
  const reason = found?.error ?? error;
  const message = reason instanceof Error ? reason.message : String(reason);
  return { target: target.name, kind, message, file: storeCase(target.name, small, corpus) };
}

/** The tolerated growth. The pools fragment the heap, so a smaller leak cannot be detected. */
const SPARE_BYTES = 64 * 1024 * 1024;

/** Whether memory and descriptor usage stayed constant after the warm-up. */
export function isFlat({ samples }: Report): boolean {
  const [warm, last] = [samples[1], samples.at(-1)];
  if (warm === undefined || last === undefined) return true;
  return last.rss_bytes <= warm.rss_bytes + SPARE_BYTES && last.descriptors <= warm.descriptors;
}
