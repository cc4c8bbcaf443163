import { execFileSync } from 'node:child_process';
import { appendFile, copyFile, mkdir, readdir, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { expect } from 'chai';
import { checkPlatform } from '../../src/cli/platform.js';
import { PROJECT, runToEnd } from '../support/process.js';
import { run, runWith, useSandbox } from './support.js';

describe('the platform check', function () {
  this.timeout(60_000);
  const { path } = useSandbox();

  it('accepts supported Node.js versions and rejects others with a one-line error', async () => {
    for (const version of ['26.0.0', '27.1.0']) {
      expect(checkPlatform(version), version).to.equal(undefined);
    }
    for (const version of ['20.20.2', '24.24.0', '25.9.0']) {
      expect(checkPlatform(version), version).to.match(
        /^requires Node\.js 26 or later, and this is [\d.]+ Upgrade Node\.js[^\n]*$/,
      );
    }
    const { engines } = JSON.parse(await readFile(`${PROJECT}package.json`, 'utf8')) as { engines: object };
    expect(engines).to.eql({ node: '>=26' });
  });

  it('rejects start on a system other than Linux and macOS, but allows init', async () => {
    await writeFile(path('bsd.cjs'), "Object.defineProperty(process, 'platform', { value: 'freebsd' });");
    const env = { NODE_OPTIONS: `--require=${path('bsd.cjs')}` };
    expect((await runWith(env, 'init', '--listen', '127.0.0.1:7001', '--data-dir', path('a'))).code).to.equal(
      0,
    );
    const { code, stderr } = await runWith(env, 'start', '--data-dir', path('a'));
    expect(code).to.equal(3);
    expect(stderr).to.match(/^paxosd: Nodes run on Linux and macOS, and this is freebsd\. [^\n]*\n$/);
  });

  it('rejects an argument that is not valid UTF-8', async () => {
    // The shell produces the invalid byte, because Node.js would encode it as UTF-8.
    const script = `exec "$0" "$1" init --listen 127.0.0.1:7001 --data-dir "$2/$(printf 'caf\\351')"`;
    const outcome = await runToEnd([
      'sh',
      '-c',
      script,
      process.execPath,
      `${PROJECT}dist/src/cli/paxosd.js`,
      path(),
    ]);
    expect(outcome.code).to.equal(2);
    expect(outcome.stderr).to.match(/^paxosd: "[^"]*\/café" on the command line is not UTF-8[^\n]*\n$/);
    const valid = await run('journal', path('\uFFFD'));
    expect(valid.stderr, 'a literal U+FFFD is valid').to.include('\uFFFD').and.not.include('UTF-8');
  });
});

describe('a build from the sources without a compiler', () => {
  const { path } = useSandbox();
  const BUNDLES = [
    'dist/main.js',
    'dist/main-start.js',
    'dist/main-cluster.js',
    'dist/main-status.js',
    'dist/replica.js',
  ];

  /** Runs the post-install build with a mock npm that records its arguments. */
  async function build(status = 0): Promise<{ code: number | null; stderr: string; calls: string[] }> {
    await writeFile(path('calls'), '');
    await writeFile(path('npm'), `#!/bin/sh\necho "$@" >> calls\nexit ${status}\n`, { mode: 0o755 });
    const PATH = `${path()}:${process.env['PATH'] ?? ''}`;
    const env = { PATH, npm_command: 'ci', npm_lifecycle_event: 'postprepare' };
    const outcome = await runToEnd([process.execPath, 'scripts/build.js'], { cwd: path(), env });
    const calls = (await readFile(path('calls'), 'utf8')).split('\n').slice(0, -1);
    return { ...outcome, calls };
  }

  beforeEach(async () => {
    await mkdir(path('scripts'));
    for (const file of [
      'scripts/build.js',
      'package.json',
      'package-lock.json',
      'scripts/compile-schemas.js',
      'scripts/lazy-http.cjs',
      'scripts/make-pages.js',
    ]) {
      await copyFile(`${PROJECT}${file}`, path(file));
    }
    // The real scripts need the built commands and the packages, which the mock does not produce.
    await writeFile(
      path('scripts/make-manual.js'),
      `import fs from 'node:fs'; fs.writeFileSync('dist/paxosd.1', '');`,
    );
    await writeFile(path('scripts/copy-native.js'), '');
    await mkdir(path('node_modules'));
    for (const directory of [
      'schema',
      'src',
      'tools',
      'clients',
      'bench',
      'test',
      'docs',
      'tsconfig.json',
      'node_modules/ajv',
    ]) {
      await symlink(`${PROJECT}${directory}`, path(directory));
    }
    const bins = Object.values(binsOf(await readFile(path('package.json'), 'utf8')));
    for (const file of [...bins, ...BUNDLES, 'dist/native/LICENSE.txt', 'dist/pages/lab.html']) {
      await mkdir(path(file, '..'), { recursive: true });
      await writeFile(path(file), '');
    }
  });

  it('temporarily fetches the tool versions in the lock file', async () => {
    const { code, stderr, calls } = await build();
    expect({ code, stderr }).to.eql({ code: 0, stderr: '' });
    const [files, ...scripts] = calls;
    expect(files).to.match(/^exec --yes --package=esbuild@\d+\.\d+\.\d+ -- esbuild .*src\/cli\/paxosd\.ts /);
    expect(scripts).to.have.length(2);
    expect(scripts[0]).to.match(/^exec --yes --package=esbuild@\S+ -- sh -c esbuild .* && esbuild /);
    expect(scripts[1]).to.match(
      /^exec --yes --package=esbuild@\S+ --package=preact@\S+ -- sh -c NODE_PATH=.* node scripts\/make-pages\.js$/,
    );
    execFileSync('test', ['-x', path('dist/src/cli/paxosd.js')]);
    expect(await readFile(path('dist/checks.cjs'), 'utf8')).to.contain('Prepare');
    expect(await readFile(path('dist/paxosd.1'), 'utf8')).to.equal('');
  });

  it('repeats only the steps whose inputs changed or whose output is missing', async () => {
    await build();
    expect((await build()).calls).to.deep.equal([]);
    await appendFile(path('scripts/make-pages.js'), '// Other pages.\n');
    expect((await build()).calls.join()).to.match(/^exec [^,]*make-pages\.js$/);
    for (const bundle of BUNDLES) {
      await rm(path(bundle));
      expect((await build()).calls.join(), bundle).to.match(/^exec [^,]* --bundle [^,]*$/);
      await writeFile(path(bundle), '');
    }
  });

  it('deletes a module whose source file is gone', async () => {
    await writeFile(path('dist/src/cli/removed.js'), '');
    await build();
    expect(await readdir(path('dist/src/cli'))).to.deep.equal(['paxosd.js']);
  });

  it('warns without failing the install if no compiler can be fetched', async () => {
    const { code, stderr } = await build(1);
    expect(code).to.equal(0);
    expect(stderr).to.match(/^paxosd: the build failed because no compiler is available\. [^\n]*\n$/);
  });
});

function binsOf(text: string): Record<string, string> {
  return (JSON.parse(text) as { bin: Record<string, string> }).bin;
}
