import { expect } from 'chai';
import type { Answer, Client, ReadOptions } from '../../../clients/typescript/index.js';
import { itSlow } from '../../support/depth.js';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import { eventually } from '../../support/process.js';

const GET = '{"op":"get","key":"n"}';

function put(n: number): string {
  return `{"op":"put","key":"n","value":"${n}"}`;
}

function numberIn({ value }: Answer): number {
  return Number((JSON.parse(value) as { readonly value: string }).value);
}

/** Reads the number stored under the key. */
async function read(client: Client, options: ReadOptions = {}): Promise<number> {
  return numberIn(await client.read(GET, { timeout_ms: 30_000, ...options }));
}

/** The final value, at which watchers stop. */
const LAST = 1_000_000_000;

/** Watches until `LAST`, expects no update to be older than the previous one, and returns the number of updates. */
async function watchAll(client: Client): Promise<number> {
  let [updates, latest] = [0, 0];
  for await (const { value } of client.watch(GET, { timeout_ms: 30_000 })) {
    const n = Number((JSON.parse(value) as { readonly value?: string }).value ?? 0);
    expect(n, 'the watched value').to.be.above(latest - 1);
    [updates, latest] = [updates + 1, n];
    if (n === LAST) break;
  }
  return updates;
}

/** Runs the application on every node. */
const EVERYWHERE = { nodes: 3, app: 'kvapp', flags: ['--app-on', 'all'] };

describe('integration: reads that bypass the log', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();

  it('add no entry, and return the latest write', async () => {
    const all = await cluster({ nodes: 3, app: 'kvapp' });
    const [writer, reader] = [all.client(), all.client()];
    // A response proves that the application has started. Until then, the leader logs reads too.
    await writer.request(put(2));
    for (let n = 3; n < 40; n++) {
      await writer.request(put(n));
      expect(await read(reader)).to.equal(n);
    }
    const last = await writer.request(put(40));
    const log = await all.log(await all.leader(), last.entry + 1);
    expect(log.filter(({ id }) => id !== 0).map(({ value }) => value)).to.deep.equal(
      Array.from({ length: 39 }, (_, i) => put(i + 2)),
    );
  });

  itSlow('and watches never return an older value while leaders are killed', async () => {
    const all = await cluster(EVERYWHERE);
    const limits = { silence_ms: 500, greeting_ms: 500 };
    const writer = all.client(limits);
    await writer.request(put(0));
    let written = 0;
    let reads = 0;
    let going = true;
    const write = async (): Promise<void> => {
      for (let n = 1; going; n++) {
        await writer.request(put(n), { timeout_ms: 30_000 });
        written = n;
      }
    };
    const writing = write();
    // One reader uses the leader. The others read from any node, and start at different ones.
    const reading = [false, true, true].map(async (anywhere, i) => {
      const names = all.nodes.map(({ name }) => name);
      const reader = all.client({ ...limits, servers: [...names.slice(i), ...names.slice(0, i)] });
      for (let latest = 0; going; reads++) {
        const least = Math.max(written, latest);
        latest = await read(reader, { anywhere });
        expect(latest, 'the value, which must not be older than an earlier response').to.be.at.least(least);
      }
    });
    const watching = all.nodes.map(({ name }, i) => {
      const others = all.nodes.filter((_, j) => j !== i);
      return watchAll(all.client({ ...limits, servers: [name, ...others.map((other) => other.name)] }));
    });
    const failed = Promise.race([writing, ...reading, ...watching]);
    for (let round = 0; round < 2; round++) {
      const leader = await all.leader();
      for (const kill of [true, false]) {
        const goal = reads + 50;
        const poll = (): true | undefined => (reads >= goal ? true : undefined);
        await Promise.race([failed, eventually('more reads', poll, { timeout_ms: 30_000 })]);
        if (kill) await leader.kill();
      }
      await leader.start();
    }
    going = false;
    await Promise.all([writing, ...reading]);
    await writer.request(put(LAST), { timeout_ms: 30_000 });
    for (const updates of await Promise.all(watching)) expect(updates).to.be.above(10);
  });

  it('return the latest write at every node, and a stale value without a quorum if age_ms allows it', async () => {
    const all = await cluster(EVERYWHERE);
    const writer = all.client();
    // With the default delay, a read that a busy machine slows down would be sent to the leader.
    const readers = all.nodes.map(({ name }) => all.client({ servers: name, beside_ms: TEST_TIMEOUT_MS }));
    let written = 0;
    for (let round = 0; round < 10; round++) {
      for (const reader of readers) {
        // The leader serves the read until this node's application has started, and after a redirect.
        await eventually('a local response directly after a write', async () => {
          await writer.request(put(++written));
          const answer = await reader.read(GET, { anywhere: true });
          expect(numberIn(answer)).to.equal(written);
          return answer.id === 0 ? true : undefined;
        });
      }
    }
    // This node has served the last write.
    for (const node of all.nodes.slice(0, -1)) await node.kill();
    const answer = await readers.at(-1)!.read(GET, { age_ms: Infinity });
    expect([answer.id, numberIn(answer)]).to.deep.equal([0, written]);
  });

  it('are executed through the log if there is no application, while watches are rejected', async () => {
    const all = await cluster({ nodes: 3 });
    const client = all.client();
    const watched = await client
      .watch('anything')
      .next()
      .catch((error: unknown) => error);
    expect(watched, 'a watch').to.include({ code: 'not-connected' });
    const first = await client.read('anything');
    expect(first.value).to.equal('anything');
    expect((await client.read('more')).entry).to.equal(first.entry + 1);
  });
});
