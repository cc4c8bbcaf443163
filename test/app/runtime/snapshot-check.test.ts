import { expect } from 'chai';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync, statSync, writeFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { accessTo, SnapshotCheck, type FileAccess } from '../../../src/app/runtime/snapshot-check.js';
import { entry } from '../../../src/core/types/ids.js';
import { SystemFaults } from '../../support/system-faults.js';
import { useTempDirectory } from '../../support/temp-directory.js';

/** An application whose view in `/proc` and whose behaviour at its exit are set by the test. */
class FakeApp {
  version = 'v1';
  pid = 1;
  /** The results of the next looks at its descriptors. The last one repeats. */
  access: FileAccess[] = ['closed'];
  /** The data that it appends to its last file when it exits. */
  buffered = '';
  restarts = 0;
  file = '';
  #files = 0;
  readonly check = new SnapshotCheck(
    this,
    () => undefined,
    () => Promise.resolve(this.access.length > 1 ? this.access.shift()! : this.access[0]!),
  );

  constructor(private readonly directory: string) {}

  saveUnchecked(file: string): Promise<void> {
    return writeFile(file, '', { flag: 'wx' });
  }

  mayRestart(): Promise<boolean> {
    return Promise.resolve(true);
  }

  restartWithoutSignal(): Promise<void> {
    if (this.buffered !== '') appendFileSync(this.file, this.buffered);
    this.restarts++;
    this.pid++;
    return Promise.resolve();
  }

  /** Resolves to the reason for a rejection, or else to `accepted`. */
  async save(text: string, has_writes = true, afterWrite = (): unknown => undefined): Promise<string> {
    const file = join(this.directory, String(++this.#files));
    const write = (): Promise<void> => {
      this.file = file;
      writeFileSync(file, text);
      afterWrite();
      return Promise.resolve();
    };
    try {
      await this.check.save({ entry: entry(this.#files), file, has_writes }, write);
    } catch (error) {
      return String(error);
    }
    this.check.onSaved({ app_file: file, app_bytes: statSync(file).size });
    return 'accepted';
  }
}

describe('the check of application snapshots (spec.md, "Unfinished snapshots")', () => {
  const directory = useTempDirectory();
  const newApp = (...access: FileAccess[]): FakeApp => Object.assign(new FakeApp(directory()), { access });

  it('tests an application whose descriptors cannot be read', async () => {
    const app = newApp('unknown');
    app.buffered = 'end';
    expect(await app.save('start')).to.include('changed a snapshot file');
  });

  it('tests such an application only once, and reports nothing if it passes', async () => {
    const app = newApp('unknown');
    expect([await app.save('a'), await app.save('b')]).to.deep.equal(['accepted', 'accepted']);
    expect([app.restarts, app.check.fault]).to.deep.equal([1, undefined]);
  });

  it('repeats a test in which the application had nothing to write', async () => {
    const app = newApp('unknown');
    expect(await app.save('', false)).to.equal('accepted');
    app.buffered = 'end';
    expect(await app.save('start')).to.include('changed a snapshot file');
  });

  it('accepts a file that is closed just after the response', async () => {
    const app = newApp('open', 'closed');
    expect([await app.save('a'), app.restarts, app.check.fault]).to.deep.equal(['accepted', 0, undefined]);
  });

  it('rejects the file of an application that exits before it is inspected', async () => {
    const app = newApp('unknown');
    expect(await app.save('a', true, () => app.pid++)).to.include('the application exited');
  });

  it('rejects all later snapshots of a version once an accepted one has grown', async () => {
    const app = newApp('closed');
    await app.save('start');
    appendFileSync(app.file, 'end');
    expect(await app.save('b')).to.include('changed a snapshot file');
    expect(await app.save('c')).to.include('changed a snapshot file');
    app.version = 'v2';
    expect([await app.save('d'), app.check.fault]).to.deep.equal(['accepted', undefined]);
  });

  it('rejects a file that is still open, until one is closed', async () => {
    const app = newApp('open');
    expect(await app.save('a')).to.include('still open, so the log is retained');
    app.access = ['closed'];
    expect([await app.save('b'), app.restarts, app.check.fault]).to.deep.equal(['accepted', 0, undefined]);
  });

  it('does not blame the application for a snapshot that is overwritten without growing', async () => {
    const app = newApp('closed');
    await app.save('a');
    writeFileSync(app.file, 'z');
    expect(await app.save('b')).to.equal('accepted');
  });

  it('rejects an empty snapshot only after requests, and until the next one has data', async () => {
    const app = newApp('closed');
    expect(await app.save('', false)).to.equal('accepted');
    expect(await app.save('')).to.include('empty snapshot');
    expect(app.check.fault).to.equal('empty');
    expect([await app.save('a'), app.check.fault]).to.deep.equal(['accepted', undefined]);
  });

  /** Runs `script` in a shell, whose descriptor 3 is a socket, and inspects the file while `cat` waits. */
  async function accessDuring(script: string, inspect = accessTo): Promise<FileAccess> {
    const file = join(directory(), 'state');
    writeFileSync(file, '');
    const child = spawn('sh', ['-c', script, file], {
      stdio: ['pipe', 'pipe', 'ignore', 'pipe'],
      detached: true,
    });
    try {
      await once(child.stdout!, 'data');
      return await inspect(file, child.pid!);
    } finally {
      child.stdin!.end();
      await once(child, 'exit');
    }
  }

  it('finds a file that a descendant has open for writing, but not one that is open for reading', async () => {
    expect(await accessDuring('(exec 4>"$0"; echo; cat); true')).to.equal('open');
    expect(await accessDuring('exec 4<"$0"; echo; cat')).to.equal('closed');
  });

  it('never takes a failed read of /proc for a closed file', async () => {
    for (const call of ['readdir', 'lstat', 'stat']) {
      const failing: typeof accessTo = async (file, pid) => {
        const faults = new SystemFaults();
        const only = (name: string, path: string): boolean => name === call && path.startsWith('/proc');
        faults.arm({ kind: 'EIO', is_lasting: true, skipped: 0, only });
        return accessTo(file, pid).finally(() => faults.restore());
      };
      expect(await accessDuring('exec 4>"$0"; echo; cat', failing), call).to.equal('unknown');
    }
  });

  it('does not take a file for closed if the process with the connection is not visible', async () => {
    expect(await accessDuring('exec 3>&-; echo; cat')).to.equal('unknown');
  });
});
