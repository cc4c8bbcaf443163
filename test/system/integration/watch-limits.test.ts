import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import { connect } from 'node:net';
import { createInterface } from 'node:readline';
import { expect } from 'chai';
import { itSlow } from '../../support/depth.js';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import type { TestNode } from '../../support/cluster.js';
import { authorizationHeader, testToken } from '../../support/keyed.js';
import { eventually } from '../../support/process.js';

const put = (value: string): string => JSON.stringify({ op: 'put', key: 'k', value });
const getOf = (key: string): string => JSON.stringify({ op: 'get', key });

function untilWatches(node: TestNode, count: number): Promise<true> {
  return eventually(`${count} watches`, async () =>
    (await node.status())?.clients.watches === count ? true : undefined,
  );
}

async function openStream({ address, http_port }: TestNode): Promise<IncomingMessage> {
  const request = get(`http://${address}:${http_port}/kv/k`, {
    agent: false,
    headers: { accept: 'text/event-stream', ...authorizationHeader() },
  });
  const [response] = (await once(request, 'response')) as [IncomingMessage];
  await once(response, 'data');
  return response;
}

describe('integration: the limits of watches', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();

  it('releases ended watches, and leaves connections and large-message slots for writers', async () => {
    const all = await cluster({
      nodes: 1,
      app: 'kvapp',
      flags: ['--max-connections', '40', '--http-requests'],
    });
    const [node, watcher] = [await all.leader(), all.client()];
    await watcher.request(put('v'));
    for (let visit = 0; visit < 45; visit++) {
      const watch = watcher.watch(getOf('k'));
      await watch.next();
      await watch.return();
    }
    (await openStream(node)).destroy();
    await untilWatches(node, 0);

    const half_closed = connect({ host: node.address, port: Number(node.port), allowHalfOpen: true });
    const request = { type: 7, read: true, watch: true, request: { no: 1, value: getOf('k') } };
    half_closed.end(`${JSON.stringify({ ...request, token: testToken() })}\n`);
    for await (const line of createInterface({ input: half_closed })) {
      if ((JSON.parse(line) as { value: string }).value.includes('changed')) break;
      await watcher.request(put('changed'));
    }
    expect((await node.status())?.clients.watches, 'a half-closed client is still served').to.equal(1);
    half_closed.destroy();
    await untilWatches(node, 0);

    // More large questions than there are slots for large messages.
    const questions = Array.from({ length: 30 }, (_, i) =>
      getOf(String(i).padEnd(i < 17 ? 140_000 : 1, 'x')),
    );
    await Promise.all(questions.map((question) => watcher.watch(question).next()));
    const refusal = await eventually('a response to the watch', async () => {
      const outcome = await watcher.watch(getOf('k'), { timeout_ms: 500 }).next().then(String, String);
      return outcome.includes('no server responded') ? undefined : outcome;
    });
    expect(refusal).to.include('overloaded');
    await all.client().request(put('y'.repeat(200_000)));
    await untilWatches(node, 30);
    watcher.close();
    await untilWatches(node, 0);
  });

  itSlow('ends an event stream when its node loses the cluster', async () => {
    const all = await cluster({ nodes: 3, app: 'kvapp', flags: ['--app-on', 'all', '--http-requests'] });
    const { follower } = await all.roles();
    await all.client().request(put('v'));
    const ended = once(await openStream(follower), 'end');
    await Promise.all(all.running.filter((node) => node !== follower).map((node) => node.kill()));
    await ended;
    expect(follower.running).to.equal(true);
  });
});
