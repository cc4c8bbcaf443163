import { StoreError, type ObjectStore, type RequestOptions } from '../../object-store/object-store.js';

export type TiebreakerStore = Pick<ObjectStore, 'url' | 'put' | 'get' | 'delete'>;

/** The observed behaviour of a store. A probe can disprove a property, but cannot prove it. */
export interface StoreProperties {
  /** `broken`: `If-None-Match` is ignored, several concurrent requests succeed, or the test was throttled. */
  readonly condition: 'atomic' | 'broken' | 'unsupported';
  readonly reads_after_writes: boolean;
}

/** A store that checks and writes in two steps has several winners in about half of such races. */
const ROUNDS = 12;
const RACERS = 4;

/** No claim can succeed on such a store, because it stops at the conditional PUT. */
export const PHANTOM_OBJECT =
  'the store rejected If-None-Match for an object that does not exist, so no claim can succeed; ' +
  'use a bucket without versioning, or another store';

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
  // The credentials need no permission to delete. MinIO can deny a PUT that overlaps the deletion of the last
  // object in its prefix, so the caller's requests wait.
  await Promise.allSettled(keys.map((key) => store.delete(key, options)));
  const conditions = rounds.map(({ condition }) => condition);
  const properties: StoreProperties = {
    condition: conditions.find((condition) => condition !== 'atomic') ?? 'atomic',
    reads_after_writes: rounds.every(({ reads_after_writes }) => reads_after_writes),
  };
  // An unsafe store is refused permanently, which a transient failure must not cause.
  const failure = rounds.find((round) => round.failure !== undefined)?.failure;
  if (failure !== undefined && !isSafe(properties)) throw failure;
  return properties;
}

async function probeKey(
  store: TiebreakerStore,
  key: string,
  options: RequestOptions,
): Promise<StoreProperties & { readonly failure?: StoreError }> {
  const body = Buffer.from(key);
  const create = (): ReturnType<TiebreakerStore['put']> =>
    store.put(key, body, { ...options, if_absent: true });
  // A cache in front of the store may retain this miss.
  await store.get(key, options);
  // S3 fails some of the losers with 409, so a racer may be rejected.
  const race = await Promise.allSettled(Array.from({ length: RACERS }, create));
  const results = race.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : []));
  if (results.includes('unsupported')) await store.put(key, body, options);
  else if (results.length === 0 && (await create()) === 'stored') results.push('stored');
  const reads_after_writes = (await store.get(key, options))?.equals(body) === true;
  // If the winner's response was lost, its retry reports `exists` too, and only the object shows that there
  // was one.
  const has_winner = results.includes('stored') || reads_after_writes;
  if (!has_winner && !results.includes('unsupported')) throw new Error(PHANTOM_OBJECT);
  // Some stores accept only one write per second to a key.
  const again = await create().catch((error: unknown) => {
    if (error instanceof StoreError && error.is_transient) return error;
    throw error;
  });
  if (again instanceof StoreError) {
    return {
      condition: results.includes('unsupported') ? 'unsupported' : 'broken',
      reads_after_writes,
      failure: again,
    };
  }
  if (again === 'unsupported') return { condition: 'unsupported', reads_after_writes };
  const winners = results.filter((result) => result === 'stored').length;
  return { condition: winners <= 1 && again === 'exists' ? 'atomic' : 'broken', reads_after_writes };
}
