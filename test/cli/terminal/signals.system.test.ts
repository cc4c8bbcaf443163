import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { createServer, type AddressInfo, type Socket } from 'node:net';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect } from 'chai';
import { onStopSignals, ignoreOtherSignals } from '../../../src/cli/terminal/signals.js';
import { paxosd, Program, PROJECT } from '../../support/process.js';
import { lacksPrograms, lacksRoot, skipIf } from '../../support/skipping.js';
import { useTempDirectory } from '../../support/temp-directory.js';

const run = promisify(execFile);

/** Returns a program that replaces a file atomically, as a node does, and then receives SIGXFSZ. */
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

describe('cli: signals', () => {
  const directory = useTempDirectory('suite');

  function end(first: string): Promise<{ stdout: string; signal?: string }> {
    const text = program(join(directory(), 'file'), first);
    return run(process.execPath, ['--input-type=module', '--eval', text], { cwd: PROJECT }).catch(
      (error: unknown) => error as { stdout: string; signal: string },
    );
  }

  it('ignoreFileSizeSignal survives SIGXFSZ after an atomic file replacement', async () => {
    expect((await end('ignoreFileSizeSignal();')).stdout).to.equal('lives\n');
  });

  it('SIGXFSZ kills the process without ignoreFileSizeSignal', async () => {
    const { stdout, signal } = await end('');
    expect({ stdout, signal }).to.eql({ stdout: '', signal: 'SIGXFSZ' });
  });

  it('SIGINT terminates a command that runs as process 1', async function () {
    skipIf(this, lacksRoot() ?? lacksPrograms('unshare'));
    const unresponsive = createServer().listen(0, '127.0.0.1');
    await once(unresponsive, 'listening');
    const { port } = unresponsive.address() as AddressInfo;
    const inside = ['unshare', '--pid', '--fork', '--kill-child', ...paxosd('done', `${port}`)];
    const command = new Program('done', inside);
    const [socket] = (await once(unresponsive, 'connection')) as [Socket];
    const children = await readFile(`/proc/${command.pid}/task/${command.pid}/children`, 'latin1');
    process.kill(Number(children), 'SIGINT');
    expect(await command.ended).to.eql({ code: 130, signal: null });
    socket.destroy();
    unresponsive.close();
  });

  it('a second stop signal forces the exit only after 500 ms', () => {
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

  it('SIGHUP stops a process that has a terminal and is otherwise ignored', () => {
    const eventsOnHangup = (has_terminal: boolean): string[] => {
      const seen: string[] = [];
      const source = {
        on: (signal: string, handle: (signal: string) => void) => signal === 'SIGHUP' && handle(signal),
      };
      const nothing = () => undefined;
      onStopSignals((signal) => seen.push(`stops at ${signal}`), nothing, source, undefined, has_terminal);
      ignoreOtherSignals((text) => seen.push(text.slice(0, 15)), source, has_terminal);
      return seen;
    };
    expect(eventsOnHangup(true)).to.eql(['stops at SIGHUP']);
    expect(eventsOnHangup(false)).to.eql(['SIGHUP: ignored']);
  });
});
