import { expect } from 'chai';
import type { Answer, Client, ReadOptions } from '../../clients/typescript/index.js';
import { itSlow } from '../faults/support/mode.js';
import { TEST_TIMEOUT_MS, useClusters } from '../support/cluster-hooks.js';
import { eventually } from '../support/process.js';

const GET = '{"op":"get","key":"n"}';

function put(n: number): string {
  return `{"op":"put","key":"n","value":"${n}"}`;
}

function numberIn({ value }: Answer): number {
  return Number((JSON.parse(value) as { readonly value: string }).value);
}

/** The number that a read finds. */
async function read(client: Client, options: ReadOptions = {}): Promise<number> {
  return numberIn(await client.read(GET, { timeout_ms: 30_000, ...options }));
}

/** What is put last: whoever watches has seen all then. */
const LAST = 1_000_000_000;

/** Watches until the last number, and says how many it was told. None may be older than the one before. */
async function watchAll(client: Client): Promise<number> {
  let [told, latest] = [0, 0];
  for await (const { value } of client.watch(GET, { timeout_ms: 30_000 })) {
    const n = Number((JSON.parse(value) as { readonly value?: string }).value ?? 0);
    expect(n, 'older than what it was told before').to.be.above(latest - 1);
    [told, latest] = [told + 1, n];
    if (n === LAST) break;
  }
  return told;
}

/** Where every node has an application that is ready. */
const EVERYWHERE = { nodes: 3, app: 'kvapp', flags: ['--app-on', 'all'] };

describe('integration: reads off the log', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();

  it('take no entry, and find what was put just before', async () => {
    const all = await cluster({ nodes: 3, app: 'kvapp' });
    const [writer, reader] = [all.client(), all.client()];
    // Its application has answered, and so is there; while it is being started a leader logs reads, too.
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

  itSlow(
    'never go back while one leader after the other is killed, nor do those that are watched',
    async () => {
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
      // One of the leader, the others of any node, each beginning with another.
      const reading = [false, true, true].map(async (anywhere, i) => {
        const names = all.nodes.map(({ name }) => name);
        const reader = all.client({ ...limits, servers: [...names.slice(i), ...names.slice(0, i)] });
        for (let latest = 0; going; reads++) {
          const least = Math.max(written, latest);
          latest = await read(reader, { anywhere });
          expect(latest, 'older than what had been answered before').to.be.at.least(least);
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
          const look = (): true | undefined => (reads >= goal ? true : undefined);
          await Promise.race([failed, eventually('more reads', look, { timeout_ms: 30_000 })]);
          if (kill) await leader.kill();
        }
        await leader.start();
      }
      going = false;
      await Promise.all([writing, ...reading]);
      await writer.request(put(LAST), { timeout_ms: 30_000 });
      for (const told of await Promise.all(watching)) expect(told).to.be.above(10);
    },
  );

  it('are answered by every node, as new as by the leader, and older without one', async () => {
    const all = await cluster(EVERYWHERE);
    const writer = all.client();
    await writer.request(put(1));
    const readers = all.nodes.map(({ name }) => all.client({ servers: name }));
    for (const reader of readers) {
      // Until its application is there, the leader answers for it.
      const first = async (): Promise<true | undefined> =>
        (await reader.read(GET, { anywhere: true })).id === 0 ? true : undefined;
      await eventually('an answer of its own', first, { timeout_ms: 30_000 });
    }
    for (let n = 2; n < 12; n++) {
      await writer.request(put(n));
      for (const reader of readers) {
        const answer = await reader.read(GET, { anywhere: true });
        expect(answer).to.include({ id: 0 });
        expect(numberIn(answer)).to.equal(n);
      }
    }
    const [left, ...others] = all.nodes;
    for (const node of others) await node.kill();
    const answer = await readers[all.nodes.indexOf(left!)]!.read(GET, { age_ms: Infinity });
    expect([answer.id, numberIn(answer)]).to.deep.equal([0, 11]);
  });

  it('are logged where no application answers them, with the same answer', async () => {
    const all = await cluster({ nodes: 3 });
    const client = all.client();
    const watched = await client
      .watch('anything')
      .next()
      .catch((error: unknown) => error);
    expect(watched, 'is never logged').to.include({ code: 'not-connected' });
    const first = await client.read('anything');
    expect(first.value).to.equal('anything');
    expect((await client.read('more')).entry).to.equal(first.entry + 1);
  });
});
