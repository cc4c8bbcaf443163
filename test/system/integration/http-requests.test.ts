import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'chai';
import { codeBlocks, readText } from '../../project/docs/markdown.js';
import type { TestNode } from '../../support/cluster.js';
import { TEST_APP, TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import { testToken } from '../../support/keyed.js';
import { eventually, runToEnd } from '../../support/process.js';
import { itUnless, lacks, lacksPrograms } from '../../support/skipping.js';

interface HttpResult {
  readonly status: number;
  readonly json: Readonly<Record<string, unknown>>;
}

/** Far longer than a response takes. */
const UNANSWERED_MS = 500;

describe('integration: requests over HTTP', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();

  async function fetchJson(
    node: TestNode,
    path: string,
    init: RequestInit = {},
    token = testToken(),
  ): Promise<HttpResult> {
    const shown: Record<string, string> = token === undefined ? {} : { authorization: `Bearer ${token}` };
    const headers = { ...shown, ...(init.headers as Record<string, string> | undefined) };
    const answer = await fetch(`http://${node.address}:${node.http_port}${path}`, { ...init, headers });
    return { status: answer.status, json: (await answer.json()) as HttpResult['json'] };
  }

  const post = (node: TestNode, body: string, key?: string): Promise<HttpResult> =>
    fetchJson(node, '/requests', {
      method: 'POST',
      body,
      ...(key && { headers: { 'idempotency-key': key } }),
    });

  it('executes a request once per idempotency key, at any node and across a failover', async () => {
    const all = await cluster({ nodes: 3, app: TEST_APP, flags: ['--http-requests'] });
    const { leader, followers } = await all.roles();
    const [one, other] = followers as [TestNode, TestNode];
    const { json: session } = await fetchJson(leader, '/sessions', { method: 'POST' });
    const { json: nothing } = await fetchJson(leader, '/nothing');
    const { json: described } = await fetchJson(leader, '/openapi.json');
    const paths = String(nothing['error'])
      .split('the available paths are ')[1]
      ?.split(/, | and /);
    expect(described['paths']).to.include.keys(paths ?? []);
    const key = String(session['idempotency_key']);
    const first = await post(leader, 'a', key);
    expect(first.json).to.include({ value: '1:a', idempotency_key: key });
    // Two nodes compete for the session, and both return the response.
    expect(await Promise.all([post(one, 'a', key), post(other, 'a', key)])).to.eql([first, first]);
    // These requests wait until a new leader is elected.
    const dead = leader.kill();
    const meanwhile = [post(one, 'b', `${String(session['value'])}:2`), post(other, 'c')];
    await dead;
    const values = (await Promise.all(meanwhile)).map(({ json }) => String(json['value']));
    expect(values.map((value) => value.slice(2)).sort()).to.eql(['b', 'c']);
    expect(values.map((value) => value.slice(0, 1)).sort()).to.eql(['2', '3']);
    expect(await post(other, 'a', key)).to.eql(first);
    expect(await post(one, 'x', key)).to.deep.include({ status: 409 });
    const large = await post(one, '"'.repeat(600_000), key);
    expect([large.status, large.json['certainty']]).to.eql([413, 'definite']);
    expect((await post(one, 'd')).json['value']).to.equal('4:d');
  });

  it('creates its own client credentials in a cluster with a key, and enforces the role of each token', async () => {
    const all = await cluster({ nodes: 1, starting: [] });
    const keys = join(all.directory, 'cluster.key');
    await all.command('key', 'new', keys);
    const tokenFor = async (role: string): Promise<string> => {
      const { stdout } = await all.command('key', 'client', role, '--role', role, '--key', keys);
      return /^token (.+)$/m.exec(stdout)?.[1] ?? '';
    };
    const node = all.nodes[0]!;
    await node.start('--http-requests', '--key', keys);
    const [reader, writer] = [await tokenFor('read'), await tokenFor('write')];
    const postAs = (token: string, path = '/requests', more: RequestInit = {}): Promise<HttpResult> =>
      fetchJson(node, path, { method: 'POST', body: 'a', ...more }, token);
    expect((await postAs(writer)).json).to.include({ value: 'a' });
    expect((await postAs(reader)).status).to.equal(401);
    // Without an application, reads go through the log, which the read role may not write.
    expect((await postAs(writer, '/reads')).json).to.include({ value: 'a' });
    const signal = AbortSignal.timeout(UNANSWERED_MS);
    const outcome = await postAs(reader, '/reads', { signal }).catch(
      (error: unknown) => (error as Error).name,
    );
    expect(outcome).to.equal('TimeoutError');
    expect(await readFile(join(node.directory, 'http-write.client'), 'utf8')).to.match(
      /^token pxt1\.write\.http-1\./,
    );
  });

  const withCurl = itUnless(lacksPrograms('curl') ?? lacks('nodes without a key', testToken() === undefined));
  withCurl('responds as the curl examples in docs/guides/http.md show (without a key)', async () => {
    const flags = ['--http-requests', '--http-name', 'kv.example.com'];
    const { nodes } = await cluster({ nodes: 1, app: 'kvapp', flags });
    const text = codeBlocks(readText('docs/guides/http.md'), 'console').join('');
    const commands = text.match(/^\$ .*$/gm)!.map((line) => line.slice(2));
    const here = `127.0.0.1:${nodes[0]!.http_port}`;
    const script = commands.join('\necho\n').replaceAll(/127\.0\.0\.1:800\d/g, here);
    const result = await runToEnd([
      'bash',
      '-c',
      `curl() { command curl -sS --noproxy '*' "$@"; }\n${script}`,
    ]);
    const plain = (lines: string): string[] =>
      lines
        .replaceAll(/"entry":\d+/g, '"entry":N')
        .split('\n')
        .filter((line) => line !== '' && !line.startsWith('$ '));
    expect(plain(result.stdout)).to.eql(plain(text));
    const watch = ['-sSN', '--noproxy', '*', '-H', 'accept: text/event-stream', `${here}/kv/greeting`];
    const curl = spawn('curl', watch, { stdio: ['ignore', 'pipe', 'inherit'] });
    const events: string[] = [];
    curl.stdout.setEncoding('utf8').on('data', (event: string) => events.push(event));
    for (const value of ['hi', 'good evening']) {
      const poll = (): true | undefined => (events.at(-1)?.includes(`"value":"${value}"`) ? true : undefined);
      await eventually(`an event with "${value}"`, poll);
      await fetchJson(nodes[0]!, '/kv/greeting', { method: 'PUT', body: 'good evening' });
    }
    expect(events.join('')).to.match(
      /^id: (\d+)\ndata: \{"value":"hi","entry":\1\}\n\nid: (\d+)\ndata: .*"entry":\2\}\n\n$/,
    );
    const ended = once(curl, 'close');
    curl.kill();
    await ended;
    const codes = ['kv.example.com', 'other.example.com'].map(async (name) => {
      const words = ['--noproxy', '*', '--output', '/dev/null', '--write-out', '%{http_code}'];
      return (await runToEnd(['curl', '-sS', ...words, '-H', `Host: ${name}`, `${here}/kv/greeting`])).stdout;
    });
    expect(await Promise.all(codes)).to.eql(['200', '403']);
  });
});
