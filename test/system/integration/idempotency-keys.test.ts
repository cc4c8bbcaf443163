import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect } from 'chai';
import { KEYS_FORMAT } from '../../../src/core/types/configuration.js';
import { MAX_ROUND_JUMP } from '../../../src/core/types/limits.js';
import { CLIENT_IDS_PER_ROUND } from '../../../src/core/types/message.js';
import { readIdentity } from '../../../src/journal/identity.js';
import { readKey, type Key } from '../../../src/server/http/requests/idempotency-key.js';
import { newAttachmentName } from '../../../src/snapshots/attachments.js';
import { caughtUp } from '../../backup/continuous/support.js';
import type { TestNode } from '../../support/cluster.js';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import { testToken } from '../../support/keyed.js';
import { eventually, PAXOSD, runToEnd } from '../../support/process.js';
import { PROJECT } from '../../support/project.js';
import { describeWithReleases, initializeWithRelease, releasedScript } from '../../support/releases.js';
import { backUp, rebuildAt } from '../../support/restoring.js';

interface HttpResult {
  readonly status: number;
  readonly json: Readonly<Record<string, unknown>>;
}

/** Responds with the number of values that it has executed. */
const COUNTER = `'${process.execPath}' '${PROJECT}dist/test/support/saving-app.js'`;
const SEGMENT_BYTES = 128 * 1024;
const OPTIONS = { app: COUNTER, flags: ['--http-requests'], segment_bytes: SEGMENT_BYTES };

/** In a `--keep` cluster, this value would name an attachment. */
const LIKE_ATTACHMENT = JSON.stringify({ part: newAttachmentName(Buffer.from('x')) });

async function post(node: TestNode, body: string, key?: string, token = testToken()): Promise<HttpResult> {
  const headers = {
    ...(key && { 'idempotency-key': key }),
    ...(token && { authorization: `Bearer ${token}` }),
  };
  const url = `http://${node.address}:${node.http_port}/requests`;
  const response = await fetch(url, { method: 'POST', body, headers });
  return { status: response.status, json: (await response.json()) as HttpResult['json'] };
}

/** Expects that the key of `first` still has its response, and refuses another value. */
async function expectRetained(node: TestNode, body: string, first: HttpResult): Promise<void> {
  const key = String(first.json['idempotency_key']);
  expect(await post(node, body, key)).to.eql(first);
  const { status, json } = await post(node, `not ${body}`, key);
  expect({ status, ...json }).to.include({ status: 409, code: 'number-reused', certainty: 'definite' });
}

async function formatOf({ directory }: TestNode): Promise<number | undefined> {
  return (await readIdentity(directory)).format;
}

describe('integration: idempotency keys', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();

  it('hold at every node and across a failover, and raise the format on first use', async () => {
    const all = await cluster({ nodes: 3, ...OPTIONS });
    const { leader, followers } = await all.roles();
    const [one, other] = followers as [TestNode, TestNode];
    expect((await post(one, 'without a key')).json).to.include({ value: '1' });
    expect((await formatOf(leader)) ?? 1).to.be.below(KEYS_FORMAT);

    const key = randomUUID();
    const [first, ...copies] = await Promise.all(
      [one, one, other, leader].map((node) => post(node, 'a', key)),
    );
    expect(first!.json).to.include({ value: '2', idempotency_key: key });
    expect(copies).to.eql([first, first, first]);
    // The followers alone are a majority, so the response can precede the leader's own write.
    await eventually('the format', async () => (await formatOf(leader)) === KEYS_FORMAT || undefined);

    const contested = randomUUID();
    const rivals = await Promise.all([one, one, other].map((node, i) => post(node, `rival ${i}`, contested)));
    expect(rivals.map(({ status }) => status).sort()).to.eql([200, 409, 409]);
    const large = 'x'.repeat(300_000);
    await expectRetained(other, large, await post(one, large, randomUUID()));

    // This request waits until a new leader is elected.
    await leader.kill();
    const second = await post(one, 'b', randomUUID());
    expect(second.json).to.include({ value: '5' });
    await expectRetained(other, 'a', first!);
    await expectRetained(other, 'b', second);
    expect((await post(one, LIKE_ATTACHMENT)).json).to.include({ value: '6' });
  });

  it('hold after compaction, a restart from a snapshot, and a restore of a backup', async () => {
    const flags = [...OPTIONS.flags, '--snapshot-log-bytes', '50000'];
    const all = await cluster({ nodes: 1, ...OPTIONS, flags });
    const node = all.nodes[0]!;
    const first = await post(node, 'a', randomUUID());
    await eventually('a compaction', async () => {
      await post(node, 'x'.repeat(20_000), randomUUID());
      const status = await node.status();
      return (status?.snapshots?.log_from ?? 0) > Number(first.json['entry']) ? true : undefined;
    });
    await expectRetained(node, 'a', first);
    await node.kill();
    await node.start();
    await expectRetained(node, 'a', first);

    const last = await post(node, LIKE_ATTACHMENT, randomUUID());
    const restored = await rebuildAt(await all.another(), 'restore', await backUp(all, node));
    await expectRetained(restored, 'a', first);
    await expectRetained(restored, LIKE_ATTACHMENT, last);
    const next = await post(restored, 'b', randomUUID());
    expect(Number(next.json['value'])).to.equal(Number(last.json['value']) + 1);
  });

  it('hold after a restore of a continuous backup, and do not count as rounds', async () => {
    const all = await cluster({ nodes: 1, ...OPTIONS, starting: [] });
    const node = all.nodes[0]!;
    const url = pathToFileURL(join(all.directory, 'store')).href;
    await node.start('--backup-to', url, '--backup-unencrypted');
    const key = 'order-17';
    expect((readKey(key, undefined) as Key).id / CLIENT_IDS_PER_ROUND).to.be.above(MAX_ROUND_JUMP);
    const first = await post(node, LIKE_ATTACHMENT, key);
    await caughtUp(node);
    await node.kill();
    const restored = await rebuildAt(await all.another(), 'restore', url);
    await expectRetained(restored, LIKE_ATTACHMENT, first);
    const { id } = await all.session();
    expect(id / CLIENT_IDS_PER_ROUND).to.be.below(MAX_ROUND_JUMP);
  });

  it('of different credentials do not collide', async () => {
    const all = await cluster({ nodes: 1, ...OPTIONS, starting: [] });
    const keys = join(all.directory, 'cluster.key');
    await all.command('key', 'new', keys);
    const tokenFor = async (name: string): Promise<string> => {
      const { stdout } = await all.command('key', 'client', name, '--role', 'write', '--key', keys);
      return /^token (.+)$/m.exec(stdout)![1]!;
    };
    const node = all.nodes[0]!;
    await node.start('--key', keys);
    const [billing, shop] = [await tokenFor('billing'), await tokenFor('shop')];
    const values: unknown[] = [];
    for (const token of [billing, shop, billing, shop, await tokenFor('billing')]) {
      values.push((await post(node, 'a', 'order-17', token)).json['value']);
    }
    expect(values).to.eql(['1', '2', '1', '2', '1']);
    const { id, no } = readKey('order-17', 'billing') as Key;
    expect((await post(node, 'a', `${id}:${no}`, shop)).json).to.include({ code: 'no-such-session' });
  });

  describeWithReleases('during a rolling upgrade from 1.1.0', () => {
    it('are refused under either leader until all members are upgraded', async () => {
      const all = await cluster({ nodes: 1, ...OPTIONS, starting: [] });
      const nodes = [await all.another(), await all.another(), await all.another()];
      const old_script = await releasedScript('1.1.0');
      for (const node of nodes) node.script = old_script;
      await initializeWithRelease(nodes, SEGMENT_BYTES);
      await all.start(nodes);
      const upgrade = async (node: TestNode): Promise<void> => {
        await node.process.end('SIGTERM');
        node.script = PAXOSD;
        await node.start();
        await node.until('readiness', ({ ready }) => ready);
      };
      const expectRefusal = async (node: TestNode, leader: TestNode, cause: RegExp): Promise<void> => {
        await eventually('a leadership transfer', async () => {
          if ((await all.leader(nodes)) === leader) return true;
          await all.command('transfer-leader', leader.name, '--ask', leader.name);
          return undefined;
        });
        // The first attempt may be in doubt, if it was sent to the previous leader.
        expect((await post(node, 'a', 'order-17')).json).to.include({ code: 'change-refused' });
        const { status, json } = await post(node, 'a', 'order-17');
        expect({ status, ...json }).to.include({
          status: 503,
          code: 'change-refused',
          certainty: 'definite',
        });
        expect(json['error']).to.match(cause);
      };
      const [first, second, last] = nodes as [TestNode, TestNode, TestNode];
      expect((await post(first, 'before')).json).to.include({ value: '1' });
      await upgrade(first);
      await upgrade(second);
      await expectRefusal(first, last, /the leader runs an older release.*upgrade all members/);
      await expectRefusal(first, second, new RegExp(`${last.name}.* runs an older release.*upgrade it`));
      expect((await post(last, 'between')).json).to.include({ value: '2' });

      await upgrade(last);
      const accepted = await eventually('the format', async () => {
        const result = await post(first, 'a', 'order-17');
        return result.status >= 503 ? undefined : result;
      });
      expect(accepted.json).to.include({ value: '3' });
      await expectRetained(last, 'a', accepted);
      await all.settled(nodes);
      await last.process.end('SIGTERM');
      const old = await runToEnd([process.execPath, old_script, 'journal', last.directory]);
      expect(old.stderr).to.include('it has format 7');
    });

    it('make the old release refuse the continuous backup', async () => {
      const all = await cluster({ nodes: 1, ...OPTIONS, starting: [] });
      const node = all.nodes[0]!;
      const url = pathToFileURL(join(all.directory, 'store')).href;
      await node.start('--backup-to', url, '--backup-unencrypted');
      await caughtUp(node);
      await post(node, 'a', randomUUID());
      await caughtUp(node);
      const { name, directory } = await all.another();
      const restore = ['restore', url, '--listen', name, '--data-dir', directory];
      const old = await runToEnd([process.execPath, await releasedScript('1.1.0'), ...restore]);
      expect(old.stderr).to.include('format 4');
    });
  });
});
