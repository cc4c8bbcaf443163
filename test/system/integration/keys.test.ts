import { expect } from 'chai';
import { copyFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expectInLog, expectConsistent, load, sameLog, type Load } from '../faults/support/load.js';
import { itSlow } from '../../support/depth.js';
import type { Cluster, TestNode } from '../../support/cluster.js';
import { useClusters } from '../../support/cluster-hooks.js';
import { eventually } from '../../support/process.js';

const TIMEOUT_MS = 120_000;

/** The pause between a client's requests, which continue throughout the test. */
const PACE_MS = 50;

/** Runs `paxosd key`, expects success, and returns its output. */
async function key(all: Cluster, ...words: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await all.command('key', ...words);
  expect({ code, stderr }, words[0]).to.deep.equal({ code: 0, stderr: '' });
  return stdout;
}

async function clientFile(all: Cluster, name: string, keys: string): Promise<string> {
  const path = join(all.directory, `${name}.client`);
  await writeFile(path, await key(all, 'client', name, '--role', 'operate', '--key', keys), { mode: 0o600 });
  return path;
}

/** Restarts the nodes one at a time under load. */
async function roll(all: Cluster, work: Load, flagsOf: (node: TestNode) => readonly string[]): Promise<void> {
  for (const node of all.nodes) {
    await node.process.end('SIGTERM');
    await node.start(...flagsOf(node));
    await work.more(50);
  }
}

describe('integration: adding a cluster key', function () {
  this.timeout(TIMEOUT_MS);
  const cluster = useClusters();
  const { PAXOSD_CLIENT } = process.env;
  afterEach(() => {
    if (PAXOSD_CLIENT === undefined) delete process.env['PAXOSD_CLIENT'];
    else process.env['PAXOSD_CLIENT'] = PAXOSD_CLIENT;
  });

  itSlow('takes two rolling restarts, and rotating it takes none, while clients keep writing', async () => {
    const all = await cluster({ nodes: 3, app: 'kvapp' });
    const keys = join(all.directory, 'cluster.key');
    await key(all, 'new', keys);
    const copyOf = (node: TestNode): string => `${node.directory}.key`;
    const copy = (): Promise<unknown> => Promise.all(all.nodes.map((node) => copyFile(keys, copyOf(node))));
    await copy();

    const open = load(all, { client: () => all.client({ credentials: '' }), pace_ms: PACE_MS });
    await open.more(50);
    await roll(all, open, (node) => ['--key', copyOf(node), '--plain', 'all', '--anonymous', 'write']);
    const earlier = await expectConsistent(all, open);

    const old = await clientFile(all, 'old', keys);
    process.env['PAXOSD_CLIENT'] = old;
    const secured = load(all, { client: () => all.client({ credentials: old }), pace_ms: PACE_MS });
    await secured.more(50);
    await roll(all, secured, (node) => ['--key', copyOf(node)]);
    const unauthenticated = all.client({ credentials: '', timeout_ms: 2_000 });
    const refusal: unknown = await unauthenticated
      .request('{"op":"get","key":"a"}')
      .catch((error: unknown) => error);
    expect(String(refusal)).to.match(/not-allowed/);

    /** Waits until every node has reloaded a key file with `count` keys. */
    const reloaded = async (count: number, work: Load): Promise<void> => {
      const line = new RegExp(
        `key file reloaded; now using key ${Array(count).fill('\\w{8}').join(' and ')}"`,
      );
      const poll = (): true | undefined => all.nodes.every(({ output }) => line.test(output)) || undefined;
      await eventually(`${count} keys on every node`, poll, { timeout_ms: 60_000 });
      await work.more(50);
    };
    await key(all, 'rotate', keys);
    await copy();
    await reloaded(2, secured);
    const fresh = await clientFile(all, 'fresh', keys);
    await secured.stop();
    const log = await sameLog(all);
    // Both loads put the same values.
    const later = log.filter(({ entry }) => entry >= earlier.first + earlier.length);
    expectInLog(Object.assign(later, { first: log.first }), secured.acknowledged, secured.refused);
    process.env['PAXOSD_CLIENT'] = fresh;
    const renewed = load(all, { client: () => all.client({ credentials: fresh }), pace_ms: PACE_MS });
    await key(all, 'rotate', '--finish', keys);
    await copy();
    await reloaded(1, renewed);
    const late = all.client({ credentials: old, timeout_ms: 2_000 });
    const refused: unknown = await late.request('{}').catch((error: unknown) => error);
    expect(String(refused)).to.match(/request a new token|does not match/);
    await renewed.stop();
    for (const node of all.nodes) expect(node.output).to.not.match(/px[kt]1\.\w{8}/);
  });
});
