/** Runs each limit of the manual at a tenth, at the limit and beyond it (test/testing.md, "Limits"). */
import { useClusters } from '../../support/cluster-hooks.js';
import { itSlow } from '../../support/depth.js';
import { useTempDirectory } from '../../support/temp-directory.js';
import { withClusterKey } from './cluster-key.js';
import { checkFile, measureFile } from './file-runner.js';
import { checkResult, formatResults, peakOf, type Result } from './results.js';
import type { Row } from './row.js';
import { CLUSTER_ROWS } from './rows/all.js';
import { FILE_ROWS } from './rows/files.js';
import { Service } from './service.js';

/** Enough for 250,000 pending actions on a busy machine. */
const ROW_TIMEOUT_MS = 15 * 60_000;

describe('limits', function () {
  this.timeout(ROW_TIMEOUT_MS);
  const directory = useTempDirectory();
  const cluster = useClusters();
  const results: Result[] = [];

  after(() => {
    if (results.length > 0) process.stdout.write(`\n${formatResults(results)}\n`);
  });

  /** Returns a new cluster, which has used `amount` of the limit. Its first phase is the idle state. */
  async function reach(row: Row, amount: number): Promise<Service> {
    const service = await Service.start(cluster, row.consumer ?? 'app', directory());
    await service.endPhase('idle');
    await row.reach(service, amount);
    await service.expectServing();
    await service.endPhase('at the limit');
    return service;
  }

  async function measure(row: Row): Promise<Result> {
    const small = await reach(row, Math.ceil(row.limit / 10));
    await small.close();
    const service = await reach(row, row.limit);
    const full = service.phases.splice(0);
    await row.exceed(service);
    await (row.blocks_writes === true ? service.expectReading() : service.expectServing());
    await service.endPhase('beyond');
    const elections = Math.max(0, service.elections - service.expected_elections);
    await service.close();
    return {
      name: row.name,
      limit: row.limit,
      idle_bytes: peakOf(full.slice(0, 1)),
      tenth: small.phases.slice(1),
      full: full.slice(1),
      beyond: service.phases,
      elections,
    };
  }

  for (const row of CLUSTER_ROWS) {
    itSlow(row.name, async () => {
      const result = await (row.has_key === true
        ? withClusterKey(directory(), () => measure(row))
        : measure(row));
      results.push(result);
      checkResult(result);
    });
  }

  for (const row of FILE_ROWS) {
    it(`${row.name}: is read at its limit, and refused beyond it`, () => checkFile(row, directory()));

    itSlow(row.name, async () => {
      const result = await measureFile(row, directory());
      results.push(result);
      checkResult(result, row.is_offline === true ? Infinity : undefined);
    });
  }
});
