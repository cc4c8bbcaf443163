import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { createServer, type AddressInfo, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect } from 'chai';
import { onStopSignals, ignoreOtherSignals } from '../../src/cli/terminal/signals.js';
import { isOnPath, paxosd, Program, PROJECT } from '../support/process.js';

const run = promisify(execFile);

/** Replaces a small file, as a node does with its identity and its marks, and then gets the signal of a full limit. */
function program(file: string, first: string): string {
  return `
    import writeFileAtomic from 'write-file-atomic';
    import { ignoreFileSizeSignal } from './dist/src/cli/terminal/signals.js';
    ${first}
    await writeFileAtomic(${JSON.stringify(file)}, 'small');
    process.kill(process.pid, 'SIGXFSZ');
    setTimeout(() => console.log('lives'), 50);
  `;
}

describe('cli: signals', function () {
  this.timeout(30_000);
  let directory: string;

  before(async () => {
    directory = await mkdtemp(join(tmpdir(), 'paxosd-signals-'));
  });

  after(() => rm(directory, { recursive: true }));

  function end(first: string): Promise<{ stdout: string; signal?: string }> {
    const text = program(join(directory, 'file'), first);
    return run(process.execPath, ['--input-type=module', '--eval', text], { cwd: PROJECT }).catch(
      (error: unknown) => error as { stdout: string; signal: string },
    );
  }

  it('survive the signal of a file size limit, also after a file was replaced', async () => {
    expect((await end('ignoreFileSizeSignal();')).stdout).to.equal('lives\n');
  });

  it('would not, if nobody listened to it', async () => {
    const { stdout, signal } = await end('');
    expect({ stdout, signal }).to.eql({ stdout: '', signal: 'SIGXFSZ' });
  });

  it('end a command also where it is process 1', async function () {
    if (process.getuid?.() !== 0 || !isOnPath('unshare')) return this.skip();
    const silent = createServer().listen(0, '127.0.0.1');
    await once(silent, 'listening');
    const { port } = silent.address() as AddressInfo;
    const inside = ['unshare', '--pid', '--fork', '--kill-child', ...paxosd('done', `${port}`)];
    const command = new Program('done', inside);
    const [socket] = (await once(silent, 'connection')) as [Socket];
    const children = await readFile(`/proc/${command.pid}/task/${command.pid}/children`, 'latin1');
    process.kill(Number(children), 'SIGINT');
    expect(await command.ended).to.eql({ code: 130, signal: null });
    socket.destroy();
    silent.close();
  });

  it('tell one wish to stop, which may arrive twice, from a second one', () => {
    let now_ms = 0;
    const handlers: ((signal: string) => void)[] = [];
    const seen: string[] = [];
    onStopSignals(
      (signal) => seen.push(signal),
      () => seen.push('force'),
      { on: (_signal, handle) => handlers.push(handle) },
      () => now_ms,
    );
    handlers[0]!('SIGINT');
    now_ms = 499;
    handlers[1]!('SIGTERM');
    expect(seen).to.eql(['SIGINT']);
    now_ms = 501;
    handlers[0]!('SIGINT');
    expect(seen).to.eql(['SIGINT', 'force']);
  });

  it('take SIGHUP for the end of the terminal where there was one, and go on elsewhere', () => {
    const heard = (has_terminal: boolean): string[] => {
      const seen: string[] = [];
      const source = {
        on: (signal: string, handle: (signal: string) => void) => signal === 'SIGHUP' && handle(signal),
      };
      const nothing = () => undefined;
      onStopSignals((signal) => seen.push(`stops at ${signal}`), nothing, source, undefined, has_terminal);
      ignoreOtherSignals((text) => seen.push(text.slice(0, 15)), source, has_terminal);
      return seen;
    };
    expect(heard(true)).to.eql(['stops at SIGHUP']);
    expect(heard(false)).to.eql(['SIGHUP: ignored']);
  });
});
