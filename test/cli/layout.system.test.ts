import { mkdir, readdir, rename, rm, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'chai';
import {
  createDirectories,
  findDirectories,
  planNodes,
  type NodePlan,
} from '../../src/cli/cluster/cluster-layout.js';
import { describeExit, manualStartCommand, nextSteps } from '../../src/cli/cluster/cluster-format.js';
import { commandLine, ownCommand } from '../../src/cli/terminal/shell.js';
import { formatAddress, initialise, JournalError, OptionError, readIdentity } from '../../src/index.js';
import { runToEnd } from '../support/process.js';
import { useSandbox } from './support.js';

async function failureOf(promise: Promise<unknown>): Promise<Error> {
  const outcome = await promise.then(
    () => undefined,
    (error: unknown) => error,
  );
  if (!(outcome instanceof Error)) throw new Error('expected a rejection');
  return outcome;
}

async function prepareDirectories(dataDir: string, plans: NodePlan[]): Promise<'found' | 'initialised'> {
  if (await findDirectories(dataDir, plans)) return 'found';
  await createDirectories(plans);
  return 'initialised';
}

describe('ports of a cluster', () => {
  it('are consecutive, with the HTTP ports 1000 higher', () => {
    const plans = planNodes({ nodes: 3, basePort: 7001, dataDir: 'data' });
    expect(plans.map(({ address }) => formatAddress(address))).to.deep.equal([
      '127.0.0.1:7001',
      '127.0.0.1:7002',
      '127.0.0.1:7003',
    ]);
    expect(plans.map(({ http }) => http.port)).to.deep.equal(['8001', '8002', '8003']);
    expect(plans.map(({ directory }) => directory)).to.deep.equal([
      'data/node-7001',
      'data/node-7002',
      'data/node-7003',
    ]);
  });

  it('are rejected above 65535 or when the node and HTTP ranges overlap', () => {
    const plan = (basePort: number, httpBasePort?: number) => () =>
      planNodes({ nodes: 3, basePort, dataDir: 'data', ...(httpBasePort !== undefined && { httpBasePort }) });
    expect(plan(65_534)).to.throw(
      OptionError,
      '--base-port: 3 ports starting at 65534 exceed 65535; use 65533',
    );
    expect(plan(65_533)).to.throw(OptionError, '--http-base-port: 3 ports starting at 66533 exceed 65535');
    expect(plan(65_533, 8001)).not.to.throw();
    expect(plan(7001, 7003)).to.throw(OptionError, 'overlap');
    expect(plan(7003, 7001)).to.throw(OptionError, 'overlap');
    expect(plan(7001, 7004)).not.to.throw();
  });
});

describe('data directories of a cluster', () => {
  const { path, directory } = useSandbox();
  const plansOf = (nodes: number, basePort: number) => planNodes({ nodes, basePort, dataDir: directory() });

  it('are created on the first run and reused on the next', async () => {
    const plans = plansOf(3, 7001);
    expect(await prepareDirectories(directory(), plans)).to.equal('initialised');
    const before = await readIdentity(path('node-7002'));
    expect(before.self.port).to.equal('7002');
    expect(before.agents.map(({ port }) => port)).to.deep.equal(['7001', '7002', '7003']);
    expect(await prepareDirectories(directory(), plans)).to.equal('found');
    expect(await readIdentity(path('node-7002'))).to.deep.equal(before);
  });

  it('are created together with missing parent directories', async () => {
    const dataDir = path('deep', 'down');
    const plans = planNodes({ nodes: 1, basePort: 7001, dataDir });
    expect(await prepareDirectories(dataDir, plans)).to.equal('initialised');
    expect(await readdir(dataDir)).to.deep.equal(['node-7001']);
  });

  it('are rejected if one is missing, which is not recreated', async () => {
    const plans = plansOf(3, 7001);
    await prepareDirectories(directory(), plans);
    await rm(path('node-7002'), { recursive: true });
    const error = await failureOf(prepareDirectories(directory(), plans));
    expect(error).to.be.instanceOf(OptionError);
    expect(error.message)
      .to.include(`but not ${path('node-7002')}`)
      .and.include('restore them');
    expect(await readdir(directory())).to.deep.equal(['node-7001', 'node-7003']);
  });

  it('are removed if creation fails, while existing entries are preserved', async () => {
    const plans = plansOf(2, 7001);
    const elsewhere = path('elsewhere');
    await symlink(path('nowhere'), elsewhere);
    const [first, second] = plans;
    await failureOf(prepareDirectories(directory(), [first!, { ...second!, directory: elsewhere }]));
    expect(await readdir(directory())).to.deep.equal(['elsewhere']);
  });

  it('are rejected for a different node count, with the matching flags in the error', async () => {
    await prepareDirectories(directory(), plansOf(3, 7001));
    const fewer = await failureOf(prepareDirectories(directory(), plansOf(1, 7001)));
    expect(fewer).to.be.instanceOf(OptionError);
    expect(fewer.message).to.include('cluster of 3').and.include('--nodes 3 --base-port 7001');
    const more = await failureOf(prepareDirectories(directory(), plansOf(5, 7001)));
    expect(more.message).to.include(`but not ${path('node-7004')}, ${path('node-7005')}`);
  });

  it('are rejected for different ports', async () => {
    await prepareDirectories(directory(), plansOf(3, 7001));
    const error = await failureOf(prepareDirectories(directory(), plansOf(3, 7101)));
    expect(error).to.be.instanceOf(OptionError);
    expect(error.message).to.include('node-7001, node-7002, node-7003').and.include('another --data-dir');
  });

  it('are rejected if they were swapped', async () => {
    const plans = plansOf(2, 7001);
    await prepareDirectories(directory(), plans);
    await rename(path('node-7001'), path('aside'));
    await rename(path('node-7002'), path('node-7001'));
    await rename(path('aside'), path('node-7002'));
    const error = await failureOf(prepareDirectories(directory(), plans));
    expect(error).to.be.instanceOf(OptionError);
    expect(error.message).to.include(`${path('node-7001')} is the data directory of node 127.0.0.1:7002`);
  });

  it('are reported in order, even if a later one fails sooner', async () => {
    const plans = plansOf(2, 7001);
    await prepareDirectories(directory(), plans);
    await writeFile(path('node-7001', 'identity.json'), 'x'.repeat(1 << 20));
    await rm(path('node-7002', 'identity.json'));
    const error = await failureOf(prepareDirectories(directory(), plans));
    expect(error.message).to.include(path('node-7001')).and.not.include(path('node-7002'));
  });

  it('are rejected if they belong to a cluster that spans several addresses', async () => {
    const self = { address: '127.0.0.1', port: '7001' };
    const agents = [self, { address: '127.0.0.2', port: '7001' }];
    await initialise(path('node-7001'), { self, agents });
    const error = await failureOf(prepareDirectories(directory(), plansOf(1, 7001)));
    expect(error.message).to.include('cluster of 2').and.include('one by one with "paxosd start"');
  });

  it('are rejected without identity.json', async () => {
    await mkdir(path('node-7001'));
    const error = await failureOf(prepareDirectories(directory(), plansOf(1, 7001)));
    expect(error).to.be.instanceOf(JournalError);
    expect(error.message).to.include('identity.json is missing');
  });
});

describe('the spelling of paxosd in suggested commands', () => {
  const { path } = useSandbox();

  /** Returns `ownCommand()` for a `paxosd` in this directory, which is prepended to PATH. */
  async function commandIn(directory: string): Promise<string[]> {
    await mkdir(path(directory), { recursive: true });
    await writeFile(path(directory, 'paxosd'), '');
    const { argv, env } = process;
    const before = { script: argv[1] ?? '', path: env['PATH'] };
    argv[1] = path(directory, 'paxosd');
    env['PATH'] = `${path(directory)}:${before.path ?? ''}`;
    try {
      return ownCommand();
    } finally {
      argv[1] = before.script;
      env['PATH'] = before.path;
    }
  }

  it('is "paxosd" when it is installed on PATH', async () => {
    expect(await commandIn('bin')).to.deep.equal(['paxosd']);
  });

  it('is "npx paxosd" when it runs from the npx cache', async () => {
    expect(await commandIn(join('_npx', '4366651c', 'node_modules', '.bin'))).to.deep.equal([
      'npx',
      'paxosd',
    ]);
  });

  it("is the full path when it is in node_modules/.bin, which is not on the user's PATH", async () => {
    const directory = join('node_modules', '.bin');
    expect(await commandIn(directory)).to.deep.equal([path(directory, 'paxosd')]);
  });
});

describe('output of the cluster command', () => {
  it('quotes shell metacharacters in arguments', async () => {
    const args = ['a b', "it's", '$HOME', '', '*', 'plain-1:2/3.4', 'ü', '"'];
    const { stdout } = await runToEnd(['sh', '-c', `printf '%s\\n' ${commandLine(args)}`]);
    expect(stdout.split('\n').slice(0, -1)).to.deep.equal(args);
  });

  it('describes each kind of node exit', () => {
    const end = { code: null, signal: null, had_started: true, uptime_ms: 1, pid: 1 };
    expect(describeExit({ ...end, signal: 'SIGKILL' })).to.equal('was killed by SIGKILL');
    expect(describeExit({ ...end, code: 0 })).to.equal('stopped');
    expect(describeExit({ ...end, code: 1 })).to.include('failed (exit code 1)');
    expect(describeExit({ ...end, code: 2, had_started: false })).to.include('could not start (exit code 2)');
    expect(describeExit({ ...end, error: new Error('no memory') })).to.equal(
      'could not be spawned: no memory',
    );
  });

  it('includes the command that starts a node manually', () => {
    expect(manualStartCommand(['--app', 'python3 kvapp.py'])).to.match(/ start --app 'python3 kvapp\.py'$/);
  });

  it('suggests kvclient for a key-value application and nc otherwise, with the actual ports and pid', () => {
    const plans = planNodes({ nodes: 3, basePort: 7001, dataDir: 'data' });
    const leader = { address: '127.0.0.1:7002', pid: 42 };
    for (const app of ['kvapp', './kvapp', 'python3 clients/python/kvapp.py', '/opt/kvapp --x']) {
      const text = nextSteps(plans, leader, { app }).join('\n');
      expect(text, app).to.include('kvclient 7001 put greeting hello world').and.include('kvclient 7003 get');
      expect(text).to.include('status 8001 8002 8003').and.include('kill -9 42');
    }
    for (const app of [undefined, 'cat', 'mykvapp']) {
      const text = nextSteps(plans, leader, { app }).join('\n');
      expect(text, app).to.include('| nc 127.0.0.1 7002').and.not.include('kvclient');
    }
    expect(nextSteps(plans.slice(0, 1), leader).join('\n')).not.to.include('kill');
  });

  it('lists the proxy addresses of a replicated program and does not suggest nc', () => {
    const plans = planNodes({ nodes: 3, basePort: 7001, dataDir: 'data' });
    const fronts = ['127.0.0.1:8090', '127.0.0.1:8091', '127.0.0.1:8092'];
    const text = nextSteps(plans, { address: '127.0.0.1:7002', pid: 42 }, { fronts }).join('\n');
    expect(text).to.include('127.0.0.1:8090, 127.0.0.1:8091 and 127.0.0.1:8092').and.include('kill -9 42');
    expect(text).to.include('http://127.0.0.1:8090/').and.not.include('| nc');
  });
});
