import { existsSync, readFileSync } from 'node:fs';
import { expect } from 'chai';
import { run, useSandbox, type Outcome } from '../../cli/support.js';
import { some } from '../../support/depth.js';
import { eventually, gone, isAlive } from '../../support/process.js';
import { program } from './support.js';

/** Runs `paxosd conform`. */
function conform(...args: readonly string[]): Promise<Outcome> {
  return run('conform', ...args);
}

describe('the command paxosd conform', () => {
  const sandbox = useSandbox();

  it('prints one line for a passed check and exits with 0', async () => {
    const { code, stdout } = await conform('client', '--only', 'hello', '--', ...program('client'));
    expect(stdout).to.equal(
      'ok      hello                     spec.md, "Connecting"\n\n1 of 1 checks passed\n',
    );
    expect(code).to.equal(0);
  });

  it('prints the transcript of a failed check and exits with 1', async () => {
    const { code, stdout } = await conform(
      'client',
      '--only',
      'hello',
      '--',
      ...program('client', 'no-hello'),
    );
    expect(stdout).to.match(
      /^BROKEN {2}hello +spec\.md, "Connecting"\n +rule +.+\n +found +the client sent a ClientRequest before/,
    );
    expect(stdout).to.match(/client → 127\.0\.0\.1:\d+ {2}\{"type":7,/);
    expect(code).to.equal(1);
  });

  it('reports an absent extension, which fails only with --strict, also as JSON', async () => {
    const args = ['--only', 'reads', '--', ...program('app', 'no-capabilities')];
    const lenient = await conform('app', ...args);
    expect(lenient.stdout).to.match(/^absent {2}reads /);
    expect(lenient.code).to.equal(0);
    const { code, stdout } = await conform('app', '--strict', '--json', ...args);
    expect(code).to.equal(1);
    // The JSON output has all fields of the finding.
    const [finding] = JSON.parse(stdout) as Record<string, unknown>[];
    expect(finding).to.include({
      name: 'reads',
      level: 'extension',
      clause: 'Application protocol',
      outcome: 'broken',
    });
    expect(finding?.['transcript']).to.be.an('array').that.is.not.empty;
  });

  it('lists the rules without a program, and otherwise rejects missing or invalid arguments', async () => {
    expect((await conform('agent', '--list')).stdout).to.match(/^promise {2}\(must; spec\.md, "On Prepare/);
    const wrong = [['agent', '--', './nowhere'], ['app'], ['client', '--only', 'nothing', '--', 'true']];
    for (const args of some(1, wrong)) {
      const { code, stderr } = await conform(...args);
      expect(stderr).to.match(/^paxosd: .+--/);
      expect(code).to.equal(2);
    }
  });

  it('kills the program under test on SIGINT', async () => {
    const file = sandbox.path('pid');
    const command = sandbox.launch([
      'conform',
      'client',
      '--only',
      'hello',
      '--',
      'sh',
      '-c',
      `echo $$ >${file}; sleep 99`,
    ]);
    const pid = await eventually('the pid of the program under test', () =>
      existsSync(file) ? Number(readFileSync(file, 'utf8')) || undefined : undefined,
    );
    expect(isAlive(pid)).to.equal(true);
    expect((await command.end('SIGINT')).code).to.equal(130);
    await gone(pid);
  });
});
