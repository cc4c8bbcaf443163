/**
 * Makes a change of `--keep-ignore` take effect on the node that has the files.
 *
 * A new primary logs its own patterns. If it lacks one, its files at those paths become the cluster's. But
 * only the previous primary has the files that the program was using, because they were ignored. Two rules
 * give it precedence:
 *
 * - A replica whose patterns may differ from the cluster's reports them. If it has only removed some, the primary
 *   adopts them before a switchover to it, so that its last cut includes the files that are no longer
 *   ignored.
 * - If all nodes are restarted together, a former replica that has lost a pattern declines a promotion for a
 *   while, so that the former primary is chosen.
 *
 * A failover can still apply the patterns elsewhere. The former primary then sets its files aside.
 */
import { loggedPattern } from '../../legacy/logged-patterns.js';
import { readMarker } from '../locks/marker.js';

/** The patterns share a datagram with the rest of the greeting. */
const MAX_REPORT_BYTES = 512;

/**
 * Enough for the nodes of one deployment to start, and short enough as a delay if the former primary is lost.
 */
const FORMER_PRIMARY_WAIT_MS = 30_000;

/** Returns the `ignore` field of a report, or undefined if the patterns are too long for it. */
export function formatPatterns(patterns: readonly string[]): string | undefined {
  const text = JSON.stringify(patterns);
  return Buffer.byteLength(text) <= MAX_REPORT_BYTES ? text : undefined;
}

/**
 * Returns the successor's patterns in their logged form, if it has only removed some of the `current` ones. With
 * an added pattern, the last cut would omit writes that the successor starts with. Dropping only the removed
 * ones is no remedy, because an added pattern may replace one of them, and the files at those paths must stay
 * on each machine.
 */
export function patternsToAdopt(
  reported: string | undefined,
  current: readonly string[],
): string[] | undefined {
  const patterns = parsePatterns(reported)?.map(loggedPattern);
  if (patterns === undefined || current.every((pattern) => patterns.includes(pattern))) return undefined;
  return patterns.every((pattern) => current.includes(pattern)) ? patterns : undefined;
}

/** Returns undefined unless `text` is a result of `formatPatterns`. */
function parsePatterns(text: string | undefined): string[] | undefined {
  try {
    const patterns: unknown = JSON.parse(text ?? '');
    return Array.isArray(patterns) && patterns.every((one) => typeof one === 'string') ? patterns : undefined;
  } catch {
    return undefined;
  }
}

/** Makes a former replica that has lost a pattern leave the first promotion to the former primary. */
export class PromotionDelay {
  #is_needed = false;
  #end_ms: number | undefined;

  /**
   * Call at the start. `role_path` has the marker of the last run, and `patterns` are in their logged form.
   */
  noteStart(role_path: string, patterns: readonly string[]): void {
    const marker = readMarker(role_path);
    const [previous = []] = marker?.excluded ?? [];
    this.#is_needed = marker?.state === 'replica' && previous.some((pattern) => !patterns.includes(pattern));
  }

  /** The delay begins here, because loading the store can take any time, on the former primary too. */
  noteStoreLoaded(): void {
    this.#end_ms ??= performance.now() + FORMER_PRIMARY_WAIT_MS;
  }

  notePrimary(): void {
    this.#is_needed = false;
  }

  get is_active(): boolean {
    return this.#is_needed && performance.now() < (this.#end_ms ?? Infinity);
  }
}
