/**
 * One node's requests to the tiebreaker's store: the periodic check, a new marker and the claim.
 *
 * A claim is needed rarely, and then at once. `check` therefore rehearses the requests of a claim on other
 * keys, so that expired credentials or a changed bucket are reported while both voters are still running.
 *
 * Invariants:
 *
 * - No operation runs on a store that has not passed `probeStore`. A store that has neither an atomic
 *   condition nor read-after-write consistency could let both voters win.
 * - No method rejects. A failure sets `problem`, and a claim that fails is `unknown`, never `lost`.
 */
import { setMaxListeners } from 'node:events';
import { describeError } from '../../common/errors.js';
import type { RequestOptions } from '../../object-store/object-store.js';
import {
  claimKeys,
  claimRequests,
  markerKey,
  type Claim,
  type ClaimOutcome,
  type ClaimRequest,
  type ClaimResponse,
} from './claim.js';
import {
  isSafe,
  PHANTOM_OBJECT,
  probeStore,
  type StoreProperties,
  type TiebreakerStore,
} from './store-probe.js';

const MARKER_BYTES = 16;

const UNSAFE =
  'the store has neither an atomic If-None-Match nor read-after-write consistency, so both nodes could win; use another store';

/** The objects of one generation. */
export type ClaimTarget = Omit<Claim, 'is_conditional'>;

export interface BucketOptions {
  readonly store: TiebreakerStore;
  readonly randomHex: (bytes: number) => string;
}

export class Bucket {
  /** Why the store could not decide a claim now; undefined if the last operation succeeded. */
  problem: string | undefined = 'the store has not been tested yet';
  readonly #options: BucketOptions;
  readonly #abort = new AbortController();
  readonly #request: RequestOptions = { signal: this.#abort.signal };
  #probe: Promise<StoreProperties> | undefined;
  /** An object of `#checkCondition` that could not be deleted. */
  #undeleted_key: string | undefined;

  constructor(options: BucketOptions) {
    this.#options = options;
    // The probe sends its requests concurrently.
    setMaxListeners(0, this.#abort.signal);
  }

  get url(): string {
    return this.#options.store.url;
  }

  stop(): void {
    this.#abort.abort();
  }

  /**
   * Tests access to the store. Reports whether the object of `marker` is missing and whether `target` has any
   * object; undefined on failure.
   */
  check(
    self: number,
    marker?: string,
    target?: ClaimTarget,
  ): Promise<{ lacks_marker: boolean; is_spent: boolean } | undefined> {
    const { store } = this.#options;
    return this.#attempt(async ({ condition }) => {
      // Reads would not reveal credentials or a quota that no longer allow the write of a claim.
      await store.put(`tiebreaker/probe/member-${self}`, Buffer.from(String(self)), this.#request);
      if (condition !== 'unsupported') await this.#checkCondition();
      const lacks_marker = marker !== undefined && !(await this.#hasMarker(marker));
      const objects = await Promise.all(
        (target ? claimKeys(target) : []).map((key) => store.get(key, this.#request)),
      );
      return { lacks_marker, is_spent: objects.some((object) => object !== undefined) };
    });
  }

  /**
   * Sends the first request of a claim, a conditional PUT to a new key. A store can stop accepting that long
   * after the probe, as some do once the bucket is versioned. The credentials need no permission to delete,
   * so an object that remains is used again.
   */
  async #checkCondition(): Promise<void> {
    const { store, randomHex } = this.#options;
    const key = this.#undeleted_key ?? `tiebreaker/probe/${randomHex(MARKER_BYTES)}`;
    const { kind } = await this.#send({ method: 'put', key, body: key, if_absent: true });
    if (kind === 'exists' && (await store.get(key, this.#request)) === undefined) {
      // A deletion that reported an error may have taken effect, and some stores treat a deleted key as
      // taken.
      this.#undeleted_key = undefined;
      throw new Error(PHANTOM_OBJECT);
    }
    this.#undeleted_key = await store.delete(key, this.#request).then(
      () => undefined,
      () => key,
    );
  }

  /** Stores a new marker and resolves to its name; undefined on failure. */
  createMarker(): Promise<string | undefined> {
    const { store, randomHex } = this.#options;
    const marker = randomHex(MARKER_BYTES);
    return this.#attempt(async () => {
      await store.put(markerKey(marker), Buffer.from(marker), this.#request);
      return (await this.#hasMarker(marker)) ? marker : undefined;
    });
  }

  async claim(target: ClaimTarget): Promise<ClaimOutcome> {
    const outcome = await this.#attempt(async ({ condition }) => {
      const requests = claimRequests({ ...target, is_conditional: condition !== 'unsupported' });
      let failure: unknown;
      let step = requests.next();
      while (step.done !== true) {
        const response = await this.#send(step.value).catch((error: unknown): ClaimResponse => {
          failure = error;
          return { kind: 'failed' };
        });
        step = requests.next(response);
      }
      if (step.value === 'unknown') {
        throw new Error(describeError(failure ?? 'the store did not return the claim'));
      }
      return step.value;
    });
    return outcome ?? 'unknown';
  }

  async #send(request: ClaimRequest): Promise<ClaimResponse> {
    const { store } = this.#options;
    if (request.method === 'get') {
      const body = await store.get(request.key, this.#request);
      return body === undefined ? { kind: 'missing' } : { kind: 'found', body: body.toString() };
    }
    const { key, body, if_absent } = request;
    const result = await store.put(key, Buffer.from(body), { ...this.#request, if_absent });
    if (result !== 'unsupported') return { kind: result };
    this.#probe = undefined;
    throw new Error('the store no longer supports If-None-Match');
  }

  async #hasMarker(marker: string): Promise<boolean> {
    return (await this.#options.store.get(markerKey(marker), this.#request))?.toString() === marker;
  }

  /** Runs `operation` only on a store that has passed the probe. A store that has failed it stays refused. */
  async #attempt<T>(operation: (properties: StoreProperties) => Promise<T>): Promise<T | undefined> {
    const { store, randomHex } = this.#options;
    try {
      this.#probe ??= probeStore(store, randomHex(MARKER_BYTES), this.#request).catch((error: unknown) => {
        this.#probe = undefined;
        throw error;
      });
      const properties = await this.#probe;
      if (!isSafe(properties)) throw new Error(UNSAFE);
      const result = await operation(properties);
      this.problem = undefined;
      return result;
    } catch (error) {
      this.problem = describeError(error);
      return undefined;
    }
  }
}
