import { openSync, closeSync } from 'node:fs';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { expect } from 'chai';
import { paxosd } from '../support/process.js';
import { run, useSandbox } from './support.js';

describe('a command whose standard output cannot be written', function () {
  this.timeout(60_000);
  const { path } = useSandbox();
  const init = ['init', '--listen', '127.0.0.1:7001', '--data-dir'];

  /** Runs a command with standard output on a full disk or a closed pipe. */
  async function runInto(
    output: 'full' | 'closed',
    ...argv: string[]
  ): Promise<{ code: number; stderr: string }> {
    const [file = '', ...args] = paxosd(...argv);
    const full = openSync('/dev/full', 'w');
    const child = spawn(file, args, { stdio: ['ignore', output === 'full' ? full : 'pipe', 'pipe'] });
    closeSync(full);
    child.stdout?.destroy();
    let stderr = '';
    child.stderr?.setEncoding('utf8').on('data', (text: string) => (stderr += text));
    const [code] = (await once(child, 'close')) as [number];
    return { code, stderr };
  }

  it('exits with code 6 if the command itself succeeded', async () => {
    const { code, stderr } = await runInto('full', ...init, path('node'));
    expect(code).to.equal(6);
    expect(stderr).to.match(
      /^paxosd: cannot write to standard output \(ENOSPC[^\n]*the command itself completed\n$/,
    );
    expect(await readFile(path('node', 'identity.json'), 'utf8')).to.include('127.0.0.1:7001');
    for (const args of [
      ['--help'],
      ['--version'],
      ['journal', path('node')],
      ['journal', path('node'), '--verify'],
    ]) {
      expect((await runInto('full', ...args)).code, args.join(' ')).to.equal(6);
    }
  });

  it('retains its exit code if the command itself failed', async () => {
    expect((await runInto('full', 'status', '127.0.0.1:1', '--json')).code).to.equal(1);
    expect((await runInto('full', 'strat')).code).to.equal(2);
  });

  it('exits with code 0 if the reader has closed the pipe', async () => {
    await run(...init, path('node'));
    for (const args of [[...init, path('other')], ['--help'], ['journal', path('node')]]) {
      expect(await runInto('closed', ...args), args.join(' ')).to.eql({ code: 0, stderr: '' });
    }
  });
});
