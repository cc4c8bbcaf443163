import { expect } from 'chai';
import { DefiniteError, MAX_VALUE_COST } from '../../../clients/typescript/index.js';
import { MAX_VALUE_COST as SMALL_COST } from '../../../src/core/types/limits.js';
import { itSlow } from '../../support/depth.js';
import { TEST_APP, TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import { PROJECT } from '../../support/process.js';

/** A value of 1 MiB that starts with `name`. */
const named = (name: string): string => name.padEnd(MAX_VALUE_COST, 'x');

describe('integration: values of 1 MiB', function () {
  this.timeout(2 * TEST_TIMEOUT_MS);
  const cluster = useClusters();

  it('are committed and read back across a failover, and replicated to a node that was down', async () => {
    const all = await cluster({ nodes: 3 });
    const client = all.client({ timeout_ms: 30_000 });
    const written = ['first', 'second', 'third'].map(named);
    const { follower: absent } = await all.roles();
    expect((await client.request('small')).value).to.equal('small');
    await all.settled(all.nodes, 1);
    const answers = await Promise.all(written.map((value) => client.request(value)));
    expect(answers.map(({ value }, i) => value === written[i])).to.eql([true, true, true]);
    await absent.kill();
    expect((await client.request(named('fourth'))).value === named('fourth')).to.equal(true);

    const leader = await all.leader();
    await absent.start();
    const count = await all.settled(all.nodes, 6);
    await leader.kill();
    const read = await Promise.all(answers.map(({ entry }) => client.query(entry)));
    expect(read.map(({ value }, i) => value === written[i])).to.eql([true, true, true]);
    expect((await client.request(named('fifth'))).value === named('fifth')).to.equal(true);

    await leader.start();
    const total = await all.settled(all.nodes, count + 1);
    const logs = await Promise.all(all.nodes.map((node) => all.log(node, total)));
    const texts = logs.map((log) =>
      log.map(({ entry, value }) => `${entry}: ${value.length} ${value.slice(0, 6)}`),
    );
    expect(texts[1]).to.eql(texts[0]);
    expect(texts[2]).to.eql(texts[0]);
    expect(
      texts[0]!.filter((text) => text.includes(` ${MAX_VALUE_COST} `)),
      'entries with a large value',
    ).to.have.length(5);
  });

  itSlow(
    'reach the application, and its large response is returned again on a retry after a failover',
    async () => {
      const all = await cluster({ nodes: 3, app: TEST_APP });
      const client = all.client({ timeout_ms: 30_000 });
      const value = 'x'.repeat(MAX_VALUE_COST - 100);
      await client.request('small');
      // The leader accepts a large value only after every member has greeted it.
      await all.settled(all.nodes, 1);
      const answer = await client.request(value);
      expect(answer.value.endsWith(value) && answer.value.length > value.length).to.equal(true);
      const leader = await all.leader();
      await leader.kill();
      const request = { id: answer.id, no: answer.no, value, entry: undefined };
      const again = await all.client({ timeout_ms: 30_000 }).askAgain(request);
      expect(again.value === answer.value && again.entry === answer.entry).to.equal(true);
    },
  );

  it('are rejected while a member has not confirmed that it supports them', async () => {
    const all = await cluster({ nodes: 3, starting: [0, 1] });
    const program = `${PROJECT}dist/test/support/cluster-literal-peer.js`;
    const literal = all.run('literal peer', [process.execPath, program, all.nodes[2]!.name]);
    await literal.until('its socket', () => (literal.stdout.includes('listens') ? true : undefined));
    await all.leader();
    const client = all.client({ servers: all.running.map(({ name }) => name) });
    const refusal = await client.request(named('too early')).then(
      () => undefined,
      (error: unknown) => error,
    );
    expect(refusal).to.be.instanceOf(DefiniteError);
    expect(refusal).to.include({ code: 'value-too-large' });
    expect((refusal as Error).message)
      .to.include(`current limit of ${SMALL_COST} bytes`)
      .and.to.include(`${all.nodes[2]!.name} has not confirmed that it supports this operation`);
    const small = 'x'.repeat(SMALL_COST);
    expect((await client.request(small)).value === small, 'a value within the original limit').to.equal(true);
  });
});
