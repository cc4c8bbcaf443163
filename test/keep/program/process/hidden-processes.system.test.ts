import { expect } from 'chai';
import { chmodSync, mkdirSync, realpathSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { Program, runToEnd } from '../../../support/process.js';
import { needsPython } from '../../../support/python.js';
import { describeUnless, lacksPrograms, lacksRoot } from '../../../support/skipping.js';
import { useTempDirectory } from '../../../support/temp-directory.js';
import type { Observations } from './hidden-processes-observer.js';

const OBSERVER = fileURLToPath(new URL('hidden-processes-observer.js', import.meta.url));
const AS_OTHER_USER = ['setpriv', '--reuid=65534', '--regid=65534', '--clear-groups'];
const AS_IN_CONTAINER = ['setpriv', '--inh-caps=-sys_ptrace', '--bounding-set=-sys_ptrace'];
const SWITCH_USER = 'os.setgid(65534); os.setuid(65534)';
const DATABASE = 'SQLite format 3\0'.padEnd(512, '\0');

describeUnless(lacksRoot() ?? lacksPrograms('setpriv'))('keep: a root node without CAP_SYS_PTRACE', () => {
  needsPython();
  const directory = useTempDirectory();
  const at = (name: string): string => join(realpathSync(directory()), name);
  let program: Program | undefined;
  afterEach(() => program?.end());

  /** Runs a program that has two databases open, of which one is deleted, and returns what the node sees. */
  async function observe(wrapper: readonly string[], prelude: string): Promise<Observations> {
    for (const name of ['app/files', 'other']) mkdirSync(at(name), { recursive: true });
    const later = new Date(Date.now() + 60_000);
    for (const name of ['other/app.db', 'app/files/deleted.db', 'app/upload']) {
      writeFileSync(at(name), DATABASE);
      chmodSync(at(name), 0o666);
      utimesSync(at(name), later, later);
    }
    for (const name of ['', 'app', 'app/files', 'other']) chmodSync(at(name), 0o755);
    const script = [
      'import os, signal',
      prelude,
      'files = [open(name, "r+") for name in ("../other/app.db", "files/deleted.db")]',
      'print("ready", flush=True)',
      'signal.pause()',
    ].join('\n');
    const started = new Program('program', [...wrapper, 'python3', '-c', script], {
      cwd: at('app'),
      env: { TEST_TAG: 'set' },
    });
    program = started;
    await started.until('its files', () => started.stdout.includes('ready') || undefined);
    rmSync(at('app/files/deleted.db'));
    const command = [...AS_IN_CONTAINER, process.execPath, OBSERVER, `${started.pid}`, at('app/files')];
    const { code, stdout, stderr } = await runToEnd(command, { cwd: at('app') });
    expect(code, stderr).to.equal(0);
    return JSON.parse(stdout) as Observations;
  }

  const subjects = (lines: readonly string[]): string[] => lines.map((line) => line.split(' ')[0] ?? '');

  it('inspects a program that an entrypoint has started as another user', async () => {
    const { notes, ...others } = await observe(AS_OTHER_USER, '');
    expect(subjects(notes)).to.eql([at('app/upload'), at('other/app.db')]);
    expect(others).to.eql({
      deleted: [at('app/files/deleted.db')],
      has_tag: true,
      is_still_visible: true,
    });
  });

  it('reports that a program hides its files, and still searches its directory', async () => {
    const { notes } = await observe([], SWITCH_USER);
    expect(subjects(notes)).to.include(at('app/upload'));
    expect(notes.join()).to.include(`may not read the open files of process ${program?.pid}`);
  });
});
