import type { ObjectStore, RequestOptions } from '../../backup/store/object-store.js';

export type TiebreakerStore = Pick<ObjectStore, 'url' | 'put' | 'get' | 'delete'>;

/** The observed behaviour of a store. A probe can disprove a property, but cannot prove it. */
export interface StoreProperties {
  /** `broken`: `If-None-Match` is ignored, or several concurrent requests succeed. */
  readonly condition: 'atomic' | 'broken' | 'unsupported';
  readonly reads_after_writes: boolean;
}

/** A store that checks and writes in two steps has several winners in about half of such races. */
const ROUNDS = 12;
const RACERS = 4;

/** A claim is safe with either property (spec.md, "Safety of the tiebreaker"). */
export function isSafe({ condition, reads_after_writes }: StoreProperties): boolean {
  return condition === 'atomic' || reads_after_writes;
}

/** Tests a store with temporary objects under the random `name`. Rejects if a request fails. */
export async function probeStore(
  store: TiebreakerStore,
  name: string,
  options: RequestOptions,
): Promise<StoreProperties> {
  const keys = Array.from({ length: ROUNDS }, (_, round) => `tiebreaker/probe/${name}-${round}`);
  const rounds = await Promise.all(keys.map((key) => probeKey(store, key, options)));
  // The credentials need no permission to delete.
  void Promise.allSettled(keys.map((key) => store.delete(key, options)));
  const conditions = rounds.map(({ condition }) => condition);
  return {
    condition: conditions.find((condition) => condition !== 'atomic') ?? 'atomic',
    reads_after_writes: rounds.every(({ reads_after_writes }) => reads_after_writes),
  };
}

async function probeKey(
  store: TiebreakerStore,
  key: string,
  options: RequestOptions,
): Promise<StoreProperties> {
  const body = Buffer.from(key);
  const create = (): ReturnType<TiebreakerStore['put']> =>
    store.put(key, body, { ...options, if_absent: true });
  // A cache in front of the store may retain this miss.
  await store.get(key, options);
  // S3 fails some of the losers with 409, so a racer may be rejected.
  const race = await Promise.allSettled(Array.from({ length: RACERS }, create));
  const results = race.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : []));
  if (results.includes('unsupported')) await store.put(key, body, options);
  else if (!results.includes('stored') && (await create()) === 'stored') results.push('stored');
  const reads_after_writes = (await store.get(key, options))?.equals(body) === true;
  const again = await create();
  if (again === 'unsupported') return { condition: 'unsupported', reads_after_writes };
  const winners = results.filter((result) => result === 'stored').length;
  return { condition: winners <= 1 && again === 'exists' ? 'atomic' : 'broken', reads_after_writes };
}
