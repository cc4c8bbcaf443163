import { writeFile } from 'node:fs/promises';
import { expect } from 'chai';
import { freePorts } from '../support/cluster-ports.js';
import { run, runWith, useSandbox } from './support.js';

/** Prints at exit the packages that the process has loaded, with `require` or `import`. */
const PROBE = `const packages = new Set();
require('node:module').registerHooks({
  load(url, context, next) {
    packages.add(/.*node_modules\\/((?:@[^/]+\\/)?[^/]+)/.exec(url)?.[1]);
    return next(url, context);
  },
});
process.on('exit', () => require('node:fs').writeSync(2, 'loaded: ' + [...packages].join(' ') + '\\n'));`;

function loaded(stderr: string): string[] {
  return /^loaded: (.*)$/m.exec(stderr)?.[1]?.split(' ') ?? [];
}

describe('package loading', function () {
  this.timeout(60_000);
  const { path, launch } = useSandbox();
  let env: NodeJS.ProcessEnv;

  beforeEach(async () => {
    await writeFile(path('probe.cjs'), PROBE);
    env = { NODE_OPTIONS: `--require=${path('probe.cjs')}` };
  });

  it('omits ajv, the loggers and cli-progress for --version', async () => {
    const packages = loaded((await runWith(env, '--version')).stderr);
    expect(packages).to.include('commander');
    for (const name of ['ajv', 'pino', 'pino-pretty', 'cli-progress']) expect(packages).not.to.include(name);
  });

  it('omits ajv in a node that has decoded messages', async () => {
    const [port = 0] = await freePorts(1);
    await run('init', '--listen', `127.0.0.1:${port}`, '--data-dir', path('node'));
    const node = launch(['start', '--data-dir', path('node'), '--log-format', 'json'], env);
    await node.logged('leading');
    expect((await run('done', `127.0.0.1:${port}`)).code).to.equal(0);
    await node.ended;
    const packages = loaded(node.stderr);
    expect(packages).to.include('pino');
    expect(packages).not.to.include('ajv');
  });
});
