import { mkdir, rename, writeFile } from 'node:fs/promises';
import { expect } from 'chai';
import { Client } from '../../../../clients/typescript/index.js';
import { TEST_TIMEOUT_MS } from '../../../support/cluster-hooks.js';
import { freePorts, LOOPBACK } from '../../../support/cluster-ports.js';
import { eventually, PROJECT, WAIT_TIMEOUT_MS, type Program } from '../../../support/process.js';
import { run, useSandbox } from '../../support.js';

const SNAPSHOTS = `{
  state: {
    save: (path) => writeFileSync(path, JSON.stringify(seen)),
    load: (path) => void seen.push(...JSON.parse(readFileSync(path, 'utf8'))),
    digest: (path) => readFileSync(path),
  },
}`;

/** `handler` is the body of a function of `value`. The state is the array `seen`. */
function sourceOf(handler: string, options = '{}'): string {
  return `import { readFileSync, writeFileSync } from 'node:fs';
import { runApp } from '${PROJECT}dist/clients/typescript/index.js';
const seen = [];
await runApp((value) => { ${handler} }, ${options});
`;
}

describe('paxosd cluster --watch', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const { path, launch } = useSandbox();
  let port = 0;
  let args: string[] = [];

  beforeEach(async () => {
    [port = 0] = await freePorts(6);
    const ports = ['--base-port', String(port), '--http-base-port', String(port + 3)];
    args = ['cluster', '--watch', ...ports, '--data-dir', path('data')];
    await mkdir(path('app'));
  });

  /** Replaces the program in one step, so that each call is one edit. */
  async function edit(source: string): Promise<void> {
    await writeFile(path('draft'), source);
    await rename(path('draft'), path('app', 'main.mjs'));
  }

  const launchWatch = (...flags: readonly string[]): Program =>
    launch([...args, '--app', `'${process.execPath}' '${path('app', 'main.mjs')}'`, ...flags]);

  async function watching(...flags: readonly string[]): Promise<Program> {
    const cluster = launchWatch(...flags);
    await printed(cluster, 'Ctrl-C stops all nodes');
    return cluster;
  }

  async function printed(cluster: Program, text: string): Promise<void> {
    await cluster.until(text, () => cluster.stdout.includes(text) || undefined);
  }

  async function request(value: string): Promise<string> {
    const client = new Client({ servers: [`${LOOPBACK}:${port}`], timeout_ms: WAIT_TIMEOUT_MS });
    return (await client.request(value).finally(() => client.close())).value;
  }

  it('retains the requests for a version with other responses, asks before it rewrites older data, and deletes them with --reset', async () => {
    await edit(sourceOf('return `old ${seen.push(value)}`;'));
    const cluster = await watching();
    expect(await request('a')).to.equal('old 1');
    await edit(sourceOf('return `new ${seen.push(value)}`;'));
    await printed(cluster, 'The new version is active.');
    expect(cluster.stdout)
      .to.include('main.mjs has changed')
      .and.include('Its results replace the earlier ones');
    expect(await request('b')).to.equal('new 2');
    expect(await cluster.end('SIGINT')).to.deep.equal({ code: 0, signal: null });

    await edit(sourceOf('return `newer ${seen.push(value)}`;'));
    const later = launchWatch();
    await printed(later, ' rewrite ');
    expect(later.stdout).not.to.include('Its results replace the earlier ones');
    expect(await later.end('SIGINT')).to.deep.equal({ code: 0, signal: null });

    expect((await watching('--reset')).stdout).to.include(`Deleted ${path('data', `node-${port}`)}.`);
    expect(await request('c')).to.equal('newer 1');
  });

  it('shows the error of a broken edit once, continues with the next, and reports a stored clock', async () => {
    await edit(sourceOf('return String(seen.push(value));', SNAPSHOTS));
    const cluster = await watching();
    expect(await request('a')).to.equal('1');
    await edit("throw new Error(['a', 'mistake'].join(' '));");
    await printed(cluster, 'This version cannot serve requests');
    await cluster.until('the error', () => cluster.stderr.includes('Error: a mistake') || undefined);
    // Audits of local nodes would agree on this clock.
    await edit(sourceOf('return String(seen.push(Math.floor(Date.now() / 1000)));', SNAPSHOTS));
    await printed(cluster, 'The new version is active.');
    expect(cluster.stderr.split('Error: a mistake')).to.have.length(2);
    expect(await request('b')).to.equal('2');
    // A check replays only the requests after the latest snapshot.
    await eventually('the report', async () => {
      await request('c');
      return cluster.stdout.includes('The application is not deterministic.') || undefined;
    });
  });

  it('does not announce a first version that cannot start', async () => {
    await edit("throw new Error('a mistake');");
    const cluster = launchWatch();
    await printed(cluster, 'This version cannot serve requests: the application exited with code 1');
    expect(cluster.stdout).not.to.include('Try in another terminal');
    await edit(sourceOf('return value;'));
    await printed(cluster, 'The new version is active.');
    expect(await request('a')).to.equal('a');
  });

  it('refuses a command without files', async () => {
    const { code, stderr } = await run(...args, '--app', `'${process.execPath}' --version`);
    expect(stderr).to.include("cannot determine the application's files");
    expect(code).to.equal(2);
  });
});
