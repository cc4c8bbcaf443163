import { expect } from 'chai';
import { appendFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { newKeyLine } from '../../../src/keys/cluster-key.js';
import { itSlow } from '../../support/depth.js';
import { useClusters } from '../../support/cluster-hooks.js';
import type { Cluster } from '../../support/cluster.js';
import { FilesMachine, progress, underLoad } from '../../support/files-service.js';
import { eventually } from '../../support/process.js';
import { byRole } from '../../support/program-machine.js';
import { needsPython } from '../../support/python.js';

function newKeyFile(all: Cluster): string {
  const file = join(all.directory, 'cluster.key');
  writeFileSync(file, `${newKeyLine()}\n`, { mode: 0o600 });
  return file;
}

describe('integration: --run with a cluster key', function () {
  needsPython();
  this.timeout(180_000);
  const cluster = useClusters();

  itSlow('replicates, and restarts, after the HTTP credentials of its nodes are revoked', async () => {
    const all = await cluster({ nodes: 3, starting: [] });
    const machines = await FilesMachine.on(all);
    const key = newKeyFile(all);
    const start = (one: FilesMachine): Promise<unknown> => one.start('--key', key, '--anonymous', 'read');
    await Promise.all(machines.map(start));
    const acknowledged = {};
    await underLoad(machines.slice(0, 1), acknowledged, () => progress(acknowledged));
    appendFileSync(key, 'revoked http-1\nrevoked http-2\nrevoked http-3\n');
    const hasReloaded = ({ node }: FilesMachine): boolean => node.output.includes('key file reloaded');
    await eventually('the new key file', () => machines.every(hasReloaded) || undefined, {
      timeout_ms: 60_000,
    });
    const [primary, replica] = await byRole(machines);
    await primary.node.kill();
    await underLoad([replica], acknowledged, () => progress(acknowledged));
    await start(primary);
    expect((await primary.list()).uploads).to.include(acknowledged);
  });
});
