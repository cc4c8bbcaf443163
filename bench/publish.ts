/**
 * Writes tables into the performance page (`--publish`). The page marks the place of each:
 *
 *     <!-- bench: MEASUREMENT/TABLE -->
 *     …
 *     <!-- /bench -->
 */
import { join } from 'node:path';
import { PROJECT } from './paths.js';
import { PEER_NAMES, type PeerName } from './peer/peers.js';
import { tableText, type Section } from './report.js';
import { BenchError } from './wait.js';

export const PERFORMANCE_PAGE = join(PROJECT, 'docs', 'design', 'performance.md');

const BLOCK = /^<!-- bench: ([\w-]+)\/([\w-]+) -->$.*?^<!-- \/bench -->$/gms;

/** The measurements that have a table on the page. */
export function publishedMeasures(page: string): string[] {
  return [...new Set(Array.from(page.matchAll(BLOCK), ([, measure = '']) => measure))];
}

interface Selection {
  readonly only: readonly string[];
  readonly peers: readonly PeerName[];
}

/** Completes the selection of a run with `--publish`: by default, it refreshes every row and column of the page. */
export function selectionFor(page: string, { only, peers }: Selection): Selection {
  return {
    only: only.length > 0 ? only : publishedMeasures(page),
    peers: peers.length > 0 ? peers : PEER_NAMES,
  };
}

/**
 * Returns the page with the tables of one measurement replaced. `source` says how they were measured, and
 * follows the first of them. A skipped measurement has no tables, and changes nothing.
 */
export function withTables(page: string, measure: string, { tables }: Section, source: string): string {
  if (tables.length === 0) return page;
  let is_first = true;
  return page.replaceAll(BLOCK, (block, owner: string, name: string) => {
    if (owner !== measure) return block;
    const table = tables.find((one) => one.name === name);
    if (table === undefined) {
      throw new BenchError(`--publish: ${measure} has no table "${name}"; correct the marker in the page`);
    }
    const content = is_first ? [tableText(table), source] : [tableText(table)];
    is_first = false;
    return [`<!-- bench: ${measure}/${name} -->`, ...content, '<!-- /bench -->'].join('\n\n');
  });
}
