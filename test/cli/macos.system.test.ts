/**
 * Imitates macOS: `process.platform` is `darwin`, the module for Linux system calls is missing, and `/proc` is
 * empty. The kernel and the file locks are still those of Linux.
 */
import { spawnSync } from 'node:child_process';
import { readdir, writeFile } from 'node:fs/promises';
import { expect } from 'chai';
import { freePorts } from '../support/cluster-ports.js';
import { eventually, paxosd, Program, PROJECT, runToEnd } from '../support/process.js';
import { describeUnless, lacks } from '../support/skipping.js';
import { useSandbox } from './support.js';

const PRELOAD = `
Object.defineProperty(process, 'platform', { value: 'darwin' });
const { dlopen } = process;
process.dlopen = (module, path, ...rest) => {
  if (path.includes('/dist/native/')) throw new Error('not a Mach-O file');
  return dlopen(module, path.replace('/darwin-', '/linux-'), ...rest);
};`;

/** Without /proc, the loader cannot find the libraries beside a relocatable Node.js by itself. */
const WITHOUT_PROC = [
  'unshare',
  '--mount',
  'sh',
  '-c',
  'mount -t tmpfs none /proc && LD_ORIGIN_PATH=$(dirname "$1") exec "$@"',
  'sh',
];

const HAS_NAMESPACES = spawnSync('unshare', [...WITHOUT_PROC.slice(1), 'true']).status === 0;

describeUnless(lacks('mount namespaces', HAS_NAMESPACES))('an imitation of macOS', function () {
  this.timeout(120_000);
  const { path } = useSandbox();
  const options = () => ({ cwd: path(), env: { NODE_OPTIONS: `--require=${path('mac.cjs')}` } });
  const run = (command: readonly string[]) => runToEnd([...WITHOUT_PROC, ...command], options());
  let program: Program | undefined;

  beforeEach(() => writeFile(path('mac.cjs'), PRELOAD));
  afterEach(() => program?.end('SIGTERM'));

  function launch(args: readonly string[], pattern: RegExp): Promise<RegExpExecArray> {
    const launched = new Program('paxosd', [...WITHOUT_PROC, ...paxosd(...args)], options());
    program = launched;
    return launched.until(String(pattern), () => pattern.exec(launched.stdout) ?? undefined);
  }

  it('runs an application through compactions and a failover', async () => {
    const [base = 0] = await freePorts(6);
    const ports = ['--base-port', `${base}`, '--http-base-port', `${base + 3}`];
    const small_log = ['--segment-bytes', '131072', '--snapshot-log-bytes', '100000'];
    const [, leader] = await launch(['--app', 'kvapp', ...ports, ...small_log], /kill -9 (\d+) /);
    const servers = [base, base + 1, base + 2].join(',');
    const kvclient = async (...words: string[]): Promise<string> =>
      (await run([process.execPath, `${PROJECT}dist/clients/typescript/kvclient.js`, servers, ...words]))
        .stdout;
    expect(await kvclient('put', 'first', 'hello')).to.equal('hello\n');

    await eventually('a compaction', async () => {
      await kvclient('put', 'large', 'x'.repeat(50_000));
      return (await readdir(path(`data/node-${base}/journal`))).includes('base') || undefined;
    });
    process.kill(Number(leader), 'SIGKILL');
    expect(await kvclient('get', 'first')).to.equal('hello\n');
  });

  it('serves the laboratory', async () => {
    const [url] = await launch(['lab'], /http:\S+/);
    expect((await fetch(url)).status).to.equal(200);
  });

  it('refuses --keep with the reason, and creates nothing', async () => {
    const { code, stderr } = await run(
      paxosd('cluster', '--run', 'true', '--keep', 'files/', '--front', '1=2'),
    );
    expect(code).to.equal(3);
    expect(stderr).to.match(/^paxosd: --keep: .*inotify.*this is darwin\. Use a Linux machine/);
    expect(await readdir(path())).to.deep.equal(['mac.cjs']);
  });
});
