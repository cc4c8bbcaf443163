import { expect } from 'chai';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { AppProcess } from '../../../../src/app/runtime/runner/app-process.js';
import { VersionWatch } from '../../../../src/app/runtime/runner/version-watch.js';
import { useTempDirectory } from '../../../support/temp-directory.js';
import { writePrograms } from './app-programs.js';
import { textOf } from '../../../../src/core/types/value.js';
import { MemoryLog, signal } from '../../stream/app-source.js';

describe('the version of a running application', () => {
  const directory = useTempDirectory();
  const lines: string[] = [];
  const seen: (string | undefined)[] = [];

  beforeEach(async () => {
    lines.length = 0;
    seen.length = 0;
    await edit('first');
  });

  const edit = (text: string): Promise<void> => writeFile(join(directory(), 'bank.py'), text);

  function watching(command: string | undefined, given?: string, wait_ms = 60_000): VersionWatch {
    return new VersionWatch({
      given,
      command: command === undefined ? undefined : { command, ownCommands: {}, env: process.env },
      log: (level, code, text) => lines.push(`${level} ${code}: ${text}`),
      onVersion: (version) => seen.push(version),
      wait_ms,
    });
  }

  it('is known after open, and changes only when a modified program is started', async () => {
    const watch = watching(`python3 ${directory()}/bank.py`);
    await watch.open();
    const first = watch.version;
    expect(first).to.match(/^[0-9a-f]{8}$/);
    await watch.scan();
    expect(await watch.wasCopied()).to.equal(false);
    await edit('second');
    expect([watch.version, seen]).to.deep.equal([first, []]);
    await watch.scan();
    expect(watch.version)
      .to.match(/^[0-9a-f]{8}$/)
      .and.not.to.equal(first);
    expect(seen).to.deep.equal([watch.version]);
    expect(lines).to.deep.equal([
      `info app-version: starting version ${watch.version} of the application; the previous version was ${first}`,
    ]);
  });

  it('is still being computed when a large program starts, and is reported afterwards', async () => {
    const watch = watching(`python3 ${directory()}/bank.py`, undefined, 0);
    await watch.open();
    const before = watch.version;
    await writeFile(join(directory(), 'bank.py'), Buffer.alloc(32 * 1024 * 1024));
    await watch.scan();
    expect(watch.version, 'the process may start').to.equal(before);
    await watch.scanning;
    expect([watch.scanning, seen]).to.deep.equal([undefined, [watch.version]]);
  });

  it('is the configured version regardless of the files, even without a command', async () => {
    for (const command of [`python3 ${directory()}/bank.py`, undefined]) {
      const watch = watching(command, '2.4.1');
      await watch.open();
      await watch.scan();
      await edit('second');
      expect([await watch.wasCopied(), watch.version]).to.deep.equal([false, '2.4.1']);
    }
    const watch = watching(undefined);
    await watch.open();
    expect(watch.version).to.equal(undefined);
    expect([lines, seen]).to.deep.equal([[], []]);
  });

  it('is logged with advice to set --app-version if the command names no file', async () => {
    await watching('python3 -m bank').open();
    expect(lines).to.have.lengthOf(1);
    expect(lines[0]).to.match(
      /^info app-version: --app does not refer to a program file, .*set --app-version for each version/,
    );
  });

  it('requests restarts while the program is being copied, but not if it modifies its own files', async () => {
    const watch = watching(`python3 ${directory()}/bank.py`);
    await watch.open();
    for (let part = 0; part < 5; part++) {
      await edit(`begun ${part}`);
      await watch.scan();
      await edit(`more ${part}`);
      expect(await watch.wasCopied(), `part ${part}`).to.equal(true);
      expect(watch.is_confirmed).to.equal(false);
    }
    await watch.scan();
    expect(await watch.wasCopied()).to.equal(false);
    expect(watch.is_confirmed).to.equal(true);
    expect(watch.version).to.equal(seen.at(-1)).and.not.to.equal(undefined);

    await watch.scan();
    await edit('written by itself');
    expect(await watch.wasCopied()).to.equal(true);
    await watch.scan();
    await edit('written by itself once more');
    expect(await watch.wasCopied()).to.equal(false);
    expect(watch.version).to.equal(undefined);
    expect(lines.at(-1)).to.match(
      /^warn app-version: the application modifies files .*set --app-version for each version/,
    );
    await watch.scan();
    expect([await watch.wasCopied(), watch.version]).to.deep.equal([false, undefined]);
  });

  it('replaces a process that started from a partly copied program', async () => {
    const programs = await writePrograms();
    const command = { command: programs.command('echo'), ownCommands: {}, env: process.env };
    const watch = new VersionWatch({ given: undefined, command, log: () => undefined, wait_ms: 60_000 });
    const { promise, resolve } = signal(15_000);
    const events: string[] = [];
    const source = new MemoryLog();
    source.add('a');
    let checks = 0;
    const app = new AppProcess({
      command,
      source,
      timing: { copy_pause_ms: 1, grace_ms: 3_000 },
      watch: {
        scanning: undefined,
        scan: async () => {
          await watch.scan();
          if (checks++ === 0) await writeFile(join(programs.directory, 'rules.mjs'), 'the last file to come');
        },
        wasCopied: async () => {
          const was_copied = await watch.wasCopied();
          events.push(`copied: ${was_copied}`);
          if (!was_copied) resolve();
          return was_copied;
        },
      },
      log: (_level, code) => {
        if (code === 'app-copied') events.push(code);
      },
      callbacks: {
        onAttached: () => undefined,
        onDetached: (expected) => events.push(`detached, expected: ${expected}`),
        onAnswer: (_entry, answer) => expect(textOf(answer)).to.equal('echo a'),
        onAnswerTooLarge: () => undefined,
        onReadAnswered: () => undefined,
        onProblem: ({ text }) => events.push(text),
        onClientMessage: () => undefined,
        onClientEnded: () => undefined,
        onClientClosed: () => undefined,
      },
    });
    app.start();
    await promise;
    expect(events).to.deep.equal(['copied: true', 'detached, expected: true', 'app-copied', 'copied: false']);
    expect(app.status).to.deep.include({ state: 'connected', restarts: 0 });
    await app.stop();
    await programs.remove();
  });
});
