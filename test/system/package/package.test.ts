import { execFile, spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync } from 'node:fs';
import { chmod, mkdir, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';
import { expect } from 'chai';
import { codeBlocks, readText } from '../../project/docs/markdown.js';
import { itSlow } from '../../support/depth.js';
import { freePorts } from '../../support/cluster-ports.js';
import { PACK_TIMEOUT_MS, packedFile } from '../../support/packed.js';
import { useTempDirectory } from '../../support/temp-directory.js';

/** Tests the package as users install it: packed, then unpacked into an empty project. */

const run = promisify(execFile);

/** The compiler reads the declarations of Node and of the package. */
const COMPILE_TIMEOUT_MS = 60_000;

/** Waits for a log line with `code`. Rejects if the node exits first. */
async function logged(node: ChildProcess, code: string): Promise<void> {
  if (node.stderr === null) throw new Error('the log is not piped');
  const seen: string[] = [];
  for await (const line of createInterface({ input: node.stderr })) {
    seen.push(line);
    if (line.includes(`"code":"${code}"`)) return;
  }
  throw new Error(`the node exited before logging "${code}":\n${seen.join('\n')}`);
}

/**
 * Unpacks the package where npm would, with its commands and no packages but the bundled ones. npm itself
 * takes several seconds longer.
 */
async function unpack(tarball: string, modules: string): Promise<void> {
  const place = join(modules, 'paxosd');
  await mkdir(place, { recursive: true });
  await run('tar', ['-xzf', tarball, '--strip-components=1', '-C', place]);
  const manifest = JSON.parse(readText(join(place, 'package.json'))) as {
    readonly bin: Readonly<Record<string, string>>;
  };
  await mkdir(join(modules, '.bin'));
  for (const [name, file] of Object.entries(manifest.bin)) {
    await chmod(join(place, file), 0o755);
    await symlink(join('..', 'paxosd', file), join(modules, '.bin', name));
  }
}

describe('the package', () => {
  const directory = useTempDirectory('suite');
  let files: string[];
  let tarball: string;
  const bin = (name: string): string => join(directory(), 'node_modules', '.bin', name);

  before(async function () {
    this.timeout(PACK_TIMEOUT_MS);
    tarball = await packedFile(directory());
    const listing = await run('tar', ['-tzf', tarball]);
    files = listing.stdout
      .trim()
      .split('\n')
      .map((path) => path.replace(/^package\//, ''))
      .filter((path) => !path.startsWith('node_modules/'));
    await writeFile(join(directory(), 'package.json'), '{"private":true,"type":"module"}');
    await unpack(tarball, join(directory(), 'node_modules'));
  });

  it('contains the required files', () => {
    expect(files).to.include.members([
      'dist/pages/lab.html',
      ...['linux_x64', 'linux_arm64', 'musl_x64', 'musl_arm64'].map((name) => `dist/native/${name}.node`),
      'README.md',
      'LICENSE',
      'CHANGELOG.md',
      'spec.md',
      'schema/envelope.json',
      'docs/design/architecture.md',
      'clients/README.md',
      'clients/python/paxosd_client.py',
      'clients/python/_paxosd/client.py',
      'clients/python/_paxosd/py.typed',
      'clients/python/paxosd_client-stubs/__init__.pyi',
      'clients/python/pyproject.toml',
      'clients/java/pom.xml',
      'clients/java/src/main/java/paxosd/Client.java',
      'clients/shell/paxosd.sh',
      'clients/shell/lib/client.sh',
      'examples/lock/lock.js',
      'examples/sqlite/README.md',
      'dist/paxosd.1',
      'docs/deploy/paxosd.service',
      'dist/src/index.d.ts',
      'dist/clients/typescript/index.d.ts',
    ]);
  });

  it('contains no sources, tests or build leftovers', () => {
    const sources = files.filter((path) => /\.map$|__pycache__/.test(path) || /(?<!\.d)\.ts$/.test(path));
    expect(sources).to.deep.equal([]);
    expect(files.filter((path) => /(^|\/)test\//.test(path))).to.deep.equal([]);
  });

  it('has a source file for every module in dist', () => {
    const built = readdirSync('dist', { recursive: true, encoding: 'utf8' });
    // The bundles and the instrumented copy have no source of their own.
    const modules = built.filter(
      (path) => path.endsWith('.js') && !/^(main(-\w+)?\.js$|replica\.js$|instrumented\/)/.test(path),
    );
    const orphans = modules.filter((path) => !existsSync(path.replace(/\.js$/, '.ts')));
    expect(orphans, 'modules without a source file').to.deep.equal([]);
  });

  it('has no install scripts', () => {
    const installed = readText(join(directory(), 'node_modules/paxosd/package.json'));
    const { scripts } = JSON.parse(installed) as { scripts: object };
    expect(scripts).to.have.any.keys('start');
    expect(scripts).to.not.have.any.keys('preinstall', 'install', 'postinstall', 'prepare');
  });

  it('bundles every runtime dependency', () => {
    const { packages } = JSON.parse(readText('package-lock.json')) as {
      packages: Record<string, { dev?: true; optional?: true }>;
    };
    const runtime = Object.entries(packages).flatMap(([path, { dev, optional }]) =>
      (dev ?? optional) ? [] : [path],
    );
    expect(runtime).to.include('node_modules/yaml');
    const installed = (path: string): boolean =>
      existsSync(join(directory(), 'node_modules/paxosd', path, 'package.json'));
    expect(runtime.filter((path) => !installed(path))).to.eql([]);
  });

  itSlow('installs offline, with an empty npm cache', async () => {
    const [prefix, cache] = [join(directory(), 'prefix'), join(directory(), 'cache')];
    await run('npm', ['install', '--global', '--offline', '--prefix', prefix, '--cache', cache, tarball]);
    const paxosd = join(prefix, 'bin', 'paxosd');
    const example = join(prefix, 'lib/node_modules/paxosd/docs/deploy/notes.yaml');
    expect((await run(paxosd, ['config', 'check', example])).stdout).to.include('is valid');
    // This loads the native file lock.
    await run(paxosd, ['init', '--listen', '127.0.0.1:7001', '--data-dir', join(directory(), 'offline')]);
  });

  it('provides working paxosd, kvclient and kvapp commands', async () => {
    const { version } = JSON.parse(readText('package.json')) as { version: string };
    expect((await run(bin('paxosd'), ['--version'])).stdout.trim()).to.equal(version);
    expect((await run(bin('kvclient'), ['--help'])).stdout).to.match(/^Usage: kvclient/);
    const env = { PATH: process.env['PATH'] };
    const lost = await run(bin('kvapp'), [], { env }).catch((error: unknown) => error);
    expect(lost).to.include({ code: 1 });
    expect(lost).to.have.property('stderr').that.includes('missing node address');
  });

  it('prints suggested commands that work in the current directory', async () => {
    const init = async (cwd: string, name: string): Promise<string> => {
      const address = `127.0.0.1:${String((await freePorts(1))[0])}`;
      const args = ['init', '--listen', address, '--data-dir', join(directory(), name)];
      return (await run(bin('paxosd'), args, { cwd })).stdout;
    };
    expect(await init(directory(), 'here')).to.match(/^ {2}npx paxosd start /m);
    expect(await init(join(directory(), 'here'), 'below')).to.match(/^ {2}npx paxosd start /m);
    expect(await init(tmpdir(), 'elsewhere')).to.match(/^ {2}\S*\/node_modules\/\.bin\/paxosd start /m);
    // As after a global install.
    const commands = join(directory(), 'commands');
    await mkdir(commands);
    await symlink(bin('paxosd'), join(commands, 'paxosd'));
    const env = { ...process.env, PATH: `${commands}:${process.env['PATH'] ?? ''}` };
    const listen = `127.0.0.1:${String((await freePorts(1))[0])}`;
    const args = ['init', '--listen', listen, '--data-dir', join(directory(), 'global')];
    expect((await run('paxosd', args, { env })).stdout).to.match(/^ {2}paxosd start /m);
  });

  it('runs a node with kvapp that serves put and get from kvclient', async () => {
    const data = join(directory(), 'node');
    const address = `127.0.0.1:${String((await freePorts(1))[0])}`;
    await run(bin('paxosd'), ['init', '--listen', address, '--data-dir', data]);
    const start = ['start', '--data-dir', data, '--app', 'kvapp', '--log-format', 'json'];
    const node = spawn(bin('paxosd'), start, { stdio: ['ignore', 'ignore', 'pipe'] });
    const exit = once(node, 'exit');
    try {
      await logged(node, 'started');
      const put = await run(bin('kvclient'), [address, 'put', 'greeting', 'hello', 'world']);
      expect(put.stdout).to.equal('hello world\n');
      const got = await run(bin('kvclient'), [address, 'get', 'greeting']);
      expect(got.stdout).to.equal('hello world\n');
      const done = await run(bin('paxosd'), ['done', address]);
      expect(done.stdout).to.equal(`${address} stops\n`);
      expect(await exit).to.deep.equal([0, null]);
    } finally {
      node.kill('SIGKILL');
      await exit;
    }
  });

  it('exports the agent, the client and the schemas', async () => {
    const script = `
      import { createAgent, initialise } from 'paxosd';
      import { Client, runApp } from 'paxosd/client';
      import schema from 'paxosd/schema/envelope.json' with { type: 'json' };
      const kinds = [createAgent, initialise, Client, runApp, schema].map((each) => typeof each);
      console.log(kinds.join(' '));
    `;
    await writeFile(join(directory(), 'imports.js'), script);
    const { stdout } = await run(process.execPath, ['--no-warnings', 'imports.js'], { cwd: directory() });
    expect(stdout.trim()).to.equal('function function function function object');
  });

  it('has type declarations with which the documented examples compile', async function () {
    this.timeout(COMPILE_TIMEOUT_MS);
    const project = join(directory(), 'examples');
    await mkdir(project);
    // The tutorial's examples are JavaScript, and it claims that they are valid TypeScript too.
    const tutorial = codeBlocks(readText('docs/guides/app-tutorial.md'), 'js');
    const library = codeBlocks(readText('clients/typescript/README.md'), 'ts').slice(0, 2);
    const examples = [...codeBlocks(readText('docs/guides/applications.md'), 'ts'), ...library, ...tutorial];
    expect(examples).to.have.length(6);
    await Promise.all(examples.map((text, i) => writeFile(join(project, `example-${i}.ts`), text)));
    const wrong = `import { Client } from 'paxosd/client';\nexport const no: number = new Client({ servers: '1' });\n`;
    await writeFile(join(project, 'wrong.ts'), wrong);
    await writeFile(join(project, 'package.json'), '{"type":"module"}');
    await mkdir(join(project, 'node_modules', '@types'), { recursive: true });
    for (const name of ['@types/node', 'undici-types']) {
      await symlink(resolve('node_modules', name), join(project, 'node_modules', name));
    }
    const compilerOptions = {
      strict: true,
      module: 'nodenext',
      target: 'es2023',
      noEmit: true,
      skipLibCheck: true,
      types: ['node'],
    };
    await writeFile(join(project, 'tsconfig.json'), JSON.stringify({ compilerOptions }));
    const compiler = resolve('node_modules', 'typescript', 'bin', 'tsc');
    const outcome = await run(process.execPath, [compiler, '-p', project]).catch((error: unknown) => error);
    // The error in wrong.ts proves that the types were resolved and are not "any".
    const { stdout } = outcome as { stdout: string };
    expect(stdout.trim().split('\n')).to.have.length(1);
    expect(stdout).to.match(/wrong\.ts\(2,14\): error TS2322/);
  });
});
