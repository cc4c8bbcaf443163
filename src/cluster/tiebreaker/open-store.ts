import { parseLocation } from '../../object-store/location.js';
import { openStore } from '../../object-store/open-store.js';
import { DEFAULT_RETRIES, type RetryPolicy } from '../../object-store/s3-store.js';
import { describeError } from '../../common/errors.js';
import { OptionError } from '../../options/options.js';
import type { TiebreakerStore } from './store-probe.js';

/**
 * A claim or a check that fails is started again, so longer deadlines would only delay the failover when the
 * store returns. To a claim, an earlier attempt is like any other delayed PUT.
 */
const RETRIES: RetryPolicy = { ...DEFAULT_RETRIES, deadlines_ms: [5_000, 10_000] };

/** Returns the store that `--tiebreaker` names, without sending a request. Throws an OptionError. */
export function openTiebreakerStore(
  tiebreaker: string | true,
  backup_url: string | undefined,
): TiebreakerStore {
  const url = tiebreaker === true ? backup_url : tiebreaker;
  try {
    if (url === undefined) {
      throw new Error('no bucket is given; add --backup-to s3://BUCKET/PREFIX, or pass a URL');
    }
    if (parseLocation(url).kind === 's3') return openStore(url, undefined, RETRIES);
    throw new Error(
      'a directory cannot be used, because both machines might have their own; pass s3://BUCKET/PREFIX',
    );
  } catch (error) {
    throw new OptionError(`--tiebreaker: ${describeError(error)}`);
  }
}
