import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Listing, RequestCounts } from '../../src/object-store/object-store.js';
import { FakeNode, MemoryStore } from '../../test/backup/continuous/fake-node.js';
import type { Table } from '../report.js';
import { figure } from '../stats.js';
import { BenchError } from '../wait.js';

const DAY_S = 86_400;
const MAINTENANCE_S = 60;
const PAGE_KEYS = 1_000;

/** Counts a listing as S3 does, by its pages. */
class PagedStore extends MemoryStore {
  override async list(prefix: string): Promise<Listing> {
    const listing = await super.list(prefix);
    this.requests.list += Math.max(0, Math.ceil(listing.objects.length / PAGE_KEYS) - 1);
    return listing;
  }
}

/** Runs the real uploader and restore for one simulated day per row. A period of Infinity means no writes. */
export async function requestsPerDay(periods_s: readonly number[]): Promise<Table> {
  const rows: string[][] = [];
  for (const period_s of periods_s) {
    const directory = await mkdtemp(join(tmpdir(), 'paxosd-bench-'));
    const counts = await simulateDay(directory, period_s).finally(() => rm(directory, { recursive: true }));
    rows.push([period_s === Infinity ? 'none' : `every ${period_s} s`, ...counts.map((one) => figure(one))]);
  }
  return {
    name: 'requests',
    headings: ['writes', 'PUT a day', 'GET', 'LIST', 'DELETE', 'requests of a restore'],
    rows,
  };
}

async function simulateDay(directory: string, period_s: number): Promise<number[]> {
  const store = new PagedStore();
  const node = new FakeNode(store, directory);
  const since = (before: RequestCounts): number[] =>
    (['put', 'get', 'list', 'delete'] as const).map((name) => store.requests[name] - before[name]);
  // The day starts with a verified snapshot, and ends with the next one.
  await node.upload('first');
  for (let day = 0; day < 2; day++) await node.maintain(DAY_S * 1000);
  const before = { ...store.requests };
  const start_ms = store.time_ms;
  for (let second = 1; second < DAY_S; second++) {
    store.time_ms = start_ms + (second - 1) * 1000;
    if (second % period_s === 0) await node.upload(`write ${second}`);
    if (second % MAINTENANCE_S === 0) await node.maintain();
  }
  // A restore reads the most log just before the next snapshot.
  const unrestored = { ...store.requests };
  const { values } = await node.restore();
  if (values.join() !== node.values.join()) throw new BenchError('the restored writes differ');
  const restore = since(unrestored).reduce((sum, count) => sum + count);
  Object.assign(store.requests, unrestored);
  await node.maintain(3_600_000);
  return [...since(before), restore];
}
