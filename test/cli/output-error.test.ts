import { openSync, closeSync } from 'node:fs';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { expect } from 'chai';
import { paxosd } from '../support/process.js';
import { run, useWorkshop } from './support.js';

describe('what a command cannot print', function () {
  this.timeout(60_000);
  const { path } = useWorkshop();
  const init = ['init', '--listen', '127.0.0.1:7001', '--data-dir'];

  /** Runs a command whose output meets a full disk, or a reader that has left. */
  async function runInto(
    output: 'full' | 'left',
    ...words: string[]
  ): Promise<{ code: number; stderr: string }> {
    const [file = '', ...args] = paxosd(...words);
    const full = openSync('/dev/full', 'w');
    const child = spawn(file, args, { stdio: ['ignore', output === 'full' ? full : 'pipe', 'pipe'] });
    closeSync(full);
    child.stdout?.destroy();
    let stderr = '';
    child.stderr?.setEncoding('utf8').on('data', (text: string) => (stderr += text));
    const [code] = (await once(child, 'close')) as [number];
    return { code, stderr };
  }

  it('is told by a code of its own, as the command itself completed', async () => {
    const { code, stderr } = await runInto('full', ...init, path('node'));
    expect(code).to.equal(6);
    expect(stderr).to.match(
      /^paxosd: cannot write to standard output \(ENOSPC[^\n]*the command itself completed\n$/,
    );
    expect(await readFile(path('node', 'identity.json'), 'utf8')).to.include('127.0.0.1:7001');
    for (const words of [
      ['--help'],
      ['--version'],
      ['journal', path('node')],
      ['journal', path('node'), '--verify'],
    ])
      expect((await runInto('full', ...words)).code, words.join(' ')).to.equal(6);
  });

  it('leaves a failure its code', async () => {
    expect((await runInto('full', 'status', '127.0.0.1:1', '--json')).code).to.equal(1);
    expect((await runInto('full', 'strat')).code).to.equal(2);
  });

  it('is no matter if the reader has left', async () => {
    await run(...init, path('node'));
    for (const words of [[...init, path('other')], ['--help'], ['journal', path('node')]])
      expect(await runInto('left', ...words), words.join(' ')).to.eql({ code: 0, stderr: '' });
  });
});
