import { expect } from 'chai';
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Event } from '../../../src/core/types/event.js';
import { isEvent } from '../../../src/recording/recording.js';
import { readRecording } from '../../../src/recording/text.js';
import { run, useSandbox } from '../../cli/support.js';
import { replayAll } from '../../recording/support.js';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';

const isElection = (event: Event): boolean => event.type === 'timer' && event.timer === 'election';

describe('integration: recordings', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();
  const sandbox = useSandbox();

  it('of a failover replay with identical effects, also after values are redacted', async () => {
    const all = await cluster({ nodes: 3, app: 'kvapp' });
    const { leader, followers } = await all.roles();
    const client = all.client();
    for (let i = 0; i < 20; i++) await client.request(`{"op":"put","key":"k${i}","value":"secret"}`);
    await leader.kill();
    await client.request('{"op":"put","key":"k","value":"after it"}');

    const recorded = followers.map(async ({ http_port, port }) => {
      const path = sandbox.path(`${port}.jsonl`);
      const { stdout } = await run('record', http_port, '--out', path);
      expect(stdout).to.match(/ steps of node 127\.0\.0\.1:\d+, .* It contains all user values/);
      const text = await readFile(path, 'utf8');
      expect(text).to.include('secret');
      const recording = readRecording(text);
      expect(replayAll(recording).differences).to.deep.equal([]);
      const was_candidate = recording.steps.some((step) => isEvent(step) && isElection(step.event));
      // A peer's Prepare can arrive while the node is starting, which records an `older` event first.
      const start = recording.steps.findIndex((step) => isEvent(step) && step.event.type === 'start');
      return { path, stands: was_candidate, start };
    });
    const successor = (await Promise.all(recorded)).find(({ stands: was_candidate }) => was_candidate);
    const path = successor?.path ?? expect.fail('no follower started an election');
    const redacted = sandbox.path('veiled.jsonl');
    const [first, prepares] = await Promise.all([
      run('replay', path, '--step', String(successor?.start)),
      run('replay', path, '--grep', 'Prepare'),
      run('record', '--from', path, '--without-values', '--out', redacted),
    ]);
    expect(first.stdout).to.match(/^step \d, [\d.]+ s\nstart\n[^]*After this step, the node knows no leader/);
    expect(prepares.stdout).to.match(
      /^step \d+, [\d.]+ s\n[^]*sending Prepare to=[^]*: all effects as recorded\n$/,
    );
    const text = await readFile(redacted, 'utf8');
    expect(text).to.not.match(/secret|after it/);
    expect(replayAll(readRecording(text)).differences).to.deep.equal([]);
  });

  it('fail with a reason if the recorder is disabled, the output is a directory, or the input is not a recording', async () => {
    const all = await cluster({ nodes: 1, flags: ['--record-bytes', '0'] });
    const [node] = all.nodes;
    const refused = await run('record', node!.http_port);
    expect([refused.code, refused.stderr]).to.deep.equal([
      1,
      `paxosd: 127.0.0.1:${node!.http_port}: the flight recorder is disabled: this node was started with --record-bytes 0\n`,
    ]);
    const directory = sandbox.directory();
    const replaced = await run('record', node!.http_port, '--out', directory);
    expect([replaced.code, replaced.stderr]).to.deep.equal([
      2,
      `paxosd: --out: ${directory} is not a regular file and cannot be replaced; choose another path\n`,
    ]);
    const [journal = ''] = await readdir(join(node!.directory, 'journal'));
    const broken = await run('replay', join(node!.directory, 'journal', journal));
    expect(broken.code).to.equal(1);
    expect(broken.stderr).to.match(/not a recording; create one with "paxosd record"\n$/);
  });
});
