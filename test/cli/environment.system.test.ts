import { expect } from 'chai';
import { freePorts } from '../support/cluster-ports.js';
import { itSlow } from '../support/depth.js';
import { runWith, useSandbox } from './support.js';

describe('a node with settings in its environment', function () {
  this.timeout(120_000);
  const { path, launch } = useSandbox();
  let env: NodeJS.ProcessEnv;
  let init_output: string;
  let free_address: string;

  beforeEach(async () => {
    const [own, other] = await freePorts(2);
    free_address = `127.0.0.1:${other}`;
    env = { PAXOSD_DATA_DIR: path('node'), PAXOSD_LISTEN: `127.0.0.1:${own}`, PAXOSD_KEY: path('key') };
    init_output = (await runWith(env, 'init', '--bootstrap')).stdout;
  });

  it('is never given a start command that overrides them', async () => {
    expect(init_output).to.include(' start ').and.not.include('--data-dir');
    await launch(['start'], env).logged('leading');
    const { stdout } = await runWith(env, 'add', free_address);
    expect(stdout).to.include('PAXOSD_').and.not.include('--data-dir');
  });

  itSlow('is not given such a command after a restore or recovery', async () => {
    const node = launch(['start'], env);
    await node.logged('leading');
    // A single copy is not encrypted, so it does not use the key of the continuous backup.
    await runWith({ ...env, PAXOSD_BACKUP_KEY: path('backup.key') }, 'backup', path('backup'));
    await node.end('SIGTERM');
    for (const [command, source] of Object.entries({ restore: 'backup', recover: 'node' })) {
      const target = ['--listen', free_address, '--data-dir', path(command)];
      const { stdout, stderr } = await runWith(env, command, path(source), ...target);
      expect(stdout, stderr).to.include('PAXOSD_DATA_DIR').and.not.include('--data-dir');
    }
  });

  itSlow('warns if --data-dir disables them', async () => {
    const node = launch(['start', '--data-dir', path('node')], env);
    await node.logged('started');
    expect(node.stderr).to.include('ignoring the variable PAXOSD_KEY');
  });
});
