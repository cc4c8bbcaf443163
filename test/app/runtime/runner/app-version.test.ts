import { expect } from 'chai';
import { createHash } from 'node:crypto';
import { mkdir, open, symlink, truncate, utimes, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { KvStore } from '../../../../clients/typescript/index.js';
import {
  AppVersions,
  OWN_VERSIONS,
  type AppVersion,
} from '../../../../src/app/runtime/runner/app-version.js';
import { useTempDirectory } from '../../../support/temp-directory.js';

/** File contents by name. A number is the size of a file of zeros. */
type Files = Readonly<Record<string, string | number>>;

const BANK: Files = { 'bank.py': 'import rules', 'rules.py': 'LIMIT = 9999', 'lib/fees.py': 'FEE = 1' };

/** The result of a scan, without the timestamp that only a message shows. */
async function identityOf(versions: AppVersions): Promise<AppVersion> {
  const found = { ...(await versions.find()) };
  delete found.latest_file;
  return found;
}

describe('application version detection', () => {
  const top = useTempDirectory('suite');
  let directory_count = 0;

  before(async () => {
    await write(join(top(), 'bin'), {
      python3: '\x7fELF 3',
      java: '\x7fELF j',
      sudo: '\x7fELF s',
      bank: '\x7fELF b',
    });
  });

  async function write(directory: string, files: Files): Promise<void> {
    for (const [name, text] of Object.entries(files)) {
      const path = join(directory, name);
      await mkdir(dirname(path), { recursive: true });
      await writeFile(path, typeof text === 'string' ? text : '', { encoding: 'latin1', mode: 0o755 });
      if (typeof text === 'number') await truncate(path, text);
    }
  }

  /** Creates a directory and writes these files in order. */
  async function directoryWith(files: Files): Promise<string> {
    const directory = join(top(), `folder-${directory_count++}`, 'app');
    await write(directory, files);
    return directory;
  }

  function versionsOf(directory: string, command: string): AppVersions {
    const env = { PATH: join(top(), 'bin'), APP: directory };
    const ownCommands = { kvapp: [join(top(), 'bin', 'node'), join(top(), 'own', 'kvapp.js')] };
    return new AppVersions({ command, env, ownCommands, ownVersions: { kvapp: 'kvapp-7' } }, directory);
  }

  const find = (directory: string, command: string): Promise<AppVersion> =>
    identityOf(versionsOf(directory, command));

  /** Returns the version of the command for the original files, and for each change applied to them separately. */
  async function versions(command: string, files: Files, changes: readonly Files[]): Promise<string[]> {
    const found: string[] = [];
    for (const change of [{}, ...changes]) {
      const directory = await directoryWith({ ...files, ...change });
      found.push((await find(directory, command.replaceAll('HERE', directory))).version);
    }
    return found;
  }

  async function expectSame(command: string, files: Files, changes: readonly Files[]): Promise<void> {
    const [first, ...others] = await versions(command, files, changes);
    expect(first).to.match(/^[0-9a-f]{8}$/);
    others.forEach((other, i) => expect(other, `${command}, ${JSON.stringify(changes[i])}`).to.equal(first));
  }

  async function expectOthers(command: string, files: Files, changes: readonly Files[]): Promise<void> {
    const found = await versions(command, files, changes);
    expect(new Set(found), command).to.have.lengthOf(changes.length + 1);
  }

  it('gives the same version for the same files, regardless of directory, timestamps and write order', async () => {
    for (const command of [
      'python3 bank.py',
      'python3 HERE/bank.py --limit 1',
      'python3 .',
      "sh -c 'cd HERE && exec python3 bank.py'",
      'java -cp lib:. Bank',
    ]) {
      const files = { ...BANK, 'Bank.class': 'x', 'lib/a.jar': 'y' };
      const directory = await directoryWith(files);
      const other = await directoryWith(Object.fromEntries(Object.entries(files).reverse()));
      await utimes(join(other, 'rules.py'), 1, 1);
      const found = await Promise.all(
        [directory, other].map((each) => find(each, command.replaceAll('HERE', each))),
      );
      expect(found[0], command).to.deep.equal(found[1]);
      expect(found[0], command).not.to.have.property('note');
    }
  });

  it('changes with any source file beside or below the program, and with files named in the command', async () => {
    const changes: readonly Files[] = [
      { 'bank.py': 'import rules, fees' },
      { 'rules.py': 'LIMIT = 1000' },
      { 'lib/fees.py': 'FEE = 2' },
      { 'new.py': '' },
    ];
    for (const command of [
      'python3 bank.py',
      "sh -c 'ulimit -n 99; exec python3 bank.py'",
      'sudo -u kv python3 $APP/bank.py',
    ]) {
      await expectOthers(command, BANK, changes);
    }
    for (const command of ['python3 bank.py --rules=rules.json', 'python3 bank.py rules.json']) {
      await expectOthers(command, { ...BANK, 'rules.json': '{}' }, [{ 'rules.json': '[]' }]);
    }
    await expectOthers('python3 shop', { 'shop/__main__.py': '', 'shop/fees.csv': '1' }, [
      { 'shop/fees.csv': '2' },
    ]);
    await expectOthers('./run.sh', { ...BANK, 'run.sh': 'exec python3 bank.py' }, changes);
    await expectOthers('./bank', { ...BANK, bank: '#!/usr/bin/env python3\n' }, changes);
  });

  it("changes with the command's arguments", async () => {
    const directory = await directoryWith({ ...BANK, 'shop.py': '' });
    const commands = ['python3 bank.py', 'python3 bank.py 1', 'python3 bank.py 2', 'python3 shop.py'];
    const found = await Promise.all(commands.map((command) => find(directory, command)));
    expect(new Set(found.map(({ version }) => version))).to.have.lengthOf(commands.length);
  });

  it('ignores data files, dependency directories, node data directories and hidden files', async () => {
    await expectSame('python3 bank.py bank.db --log HERE/bank.log', BANK, [
      { 'bank.db': 'x', 'bank.log': 'y', 'notes.txt': 'z' },
      { 'node_modules/a/a.py': '', '.git/b.py': '', '.c.py': '', '__pycache__/d.py': '' },
      { 'venv/pyvenv.cfg': '', 'venv/lib/e.py': '' },
      { 'data/node-7001/identity.json': '', 'data/node-7001/f.py': '' },
    ]);
    // A directory without source files holds data, and so may the working directory.
    await expectSame('python3 bank.py --state state', { ...BANK, 'state/1': 'x' }, [{ 'state/1': 'y' }]);
    await expectSame('java -cp . Bank', { 'Bank.class': 'x' }, [{ 'balances.txt': 'x' }]);
  });

  it('uses the executable itself if the command has no interpreter', async () => {
    const files = { hall: '\x7fELF hall' };
    for (const command of [
      './hall',
      'HERE/hall',
      'sudo -u kv ./hall 7',
      "sh -c 'ulimit -n 9; exec ./hall'",
    ]) {
      await expectOthers(command, files, [{ hall: '\x7fELF other' }]);
    }
    await expectOthers('./hall hall.json', { ...files, 'hall.json': '1' }, [
      { hall: '\x7fELF 2' },
      { 'hall.json': '3' },
    ]);
    await expectSame('./hall bank.py', { ...files, ...BANK }, [{ hall: '\x7fELF other' }]);
    const directory = await directoryWith({});
    const before = await find(directory, 'bank');
    await write(join(top(), 'bin'), { bank: '\x7fELF c' });
    const after = await find(directory, 'bank');
    expect(after).not.to.have.property('note');
    expect(after.version).not.to.equal(before.version);
  });

  it('suggests --app-version if the command names no program file', async () => {
    const directory = await directoryWith(BANK);
    for (const command of [
      'python3 -m bank',
      'java Bank',
      "sh -c 'exec python3 -m bank'",
      'sudo python3 -c 1',
      'nothing',
    ]) {
      const { version, note } = await find(directory, command);
      expect(version).to.match(/^[0-9a-f]{8}$/);
      expect(note, command).to.match(/does not refer to a program file.*--app-version/);
    }
  });

  it('uses only the program file, with a note, if its directory is too large', async () => {
    const crowded = await directoryWith(BANK);
    await Promise.all(Array.from({ length: 2_001 }, (_, i) => symlink('bank.py', join(crowded, `${i}.py`))));
    for (const directory of [crowded, await directoryWith({ ...BANK, 'large.py': 65 * 2 ** 20 })]) {
      const first = await find(directory, 'python3 bank.py');
      expect(first.note).to.match(/too many files near .*bank\.py .*--app-version/);
      await write(directory, { 'rules.py': 'LIMIT = 1' });
      expect(await find(directory, 'python3 bank.py')).to.deep.equal(first);
      await write(directory, { 'bank.py': '' });
      expect((await find(directory, 'python3 bank.py')).version).to.not.equal(first.version);
    }
  });

  it('hashes only the beginning, the end and the length of a large file', async () => {
    const size = 70 * 2 ** 20;
    const directory = await directoryWith({ hall: size });
    const found = new Set<string>();
    for (const change of [{}, { at: 0 }, { at: size - 4 }, { size: size + 1 }]) {
      await write(directory, { hall: change.size ?? size });
      const file = await open(join(directory, 'hall'), 'r+');
      await file.write('\x7fELF', 0, 'latin1');
      if (change.at !== undefined) await file.write('\x7fELF!', change.at, 'latin1');
      await file.close();
      found.add((await find(directory, './hall')).version);
    }
    expect(found).to.have.lengthOf(4);
  });

  it('detects each change on a repeated scan, and follows symbolic links', async () => {
    const directory = await directoryWith(BANK);
    await symlink(directory, join(directory, 'lib', 'loop'));
    await symlink(join(directory, 'bank.py'), join(top(), 'linked.py'));
    const all = versionsOf(directory, `python3 ${join(top(), 'linked.py')}`);
    const first = await identityOf(all);
    expect(await identityOf(all)).to.deep.equal(first);
    await write(directory, { 'rules.py': 'LIMIT = 9998' });
    expect(await identityOf(all)).to.not.deep.equal(first);
    await write(directory, { 'rules.py': 'LIMIT = 9999' });
    expect(await identityOf(all)).to.deep.equal(first);
  });

  it('is a constant for bundled programs while their responses are unchanged', async () => {
    await write(join(top(), 'own'), { 'kvapp.js': 'first' });
    const directory = await directoryWith({});
    const commands = [
      'kvapp',
      'sudo -u kv kvapp',
      `node ${join(top(), 'own', 'kvapp.js')}`,
      "sh -c 'exec kvapp'",
    ];
    for (const command of commands) {
      expect(await find(directory, command), command).to.deep.equal({ version: 'kvapp-7' });
    }

    const store = new KvStore();
    const values = ['put', 'get', 'del'].flatMap((op) => [
      '{}',
      `{"op":"${op}"}`,
      `{"op":"${op}","key":"a"}`,
      `{"op":"${op}","key":"a","value":"b\\u0001é"}`,
      op,
    ]);
    const responses = [...values, ...values].map((value) => [store.look(value), store.apply(value)]);
    const rules = createHash('sha256').update(JSON.stringify(responses)).digest('hex').slice(0, 8);
    expect(
      { rules, version: OWN_VERSIONS.kvapp },
      "a change of kvapp's responses requires a new version",
    ).to.deep.equal({
      rules: 'aa09c44c',
      version: 'kvapp-1',
    });
  });

  const venv = (at: string, ...packages: readonly string[]): Files => ({
    [`${at}/pyvenv.cfg`]: '',
    [`${at}/bin/python3`]: '\x7fELF 3',
    ...Object.fromEntries(
      packages.map((name) => [`${at}/lib/python3.11/site-packages/${name}.dist-info/RECORD`, '']),
    ),
  });
  const npm = (version: string, more = {}): Files => ({
    'node_modules/.package-lock.json': JSON.stringify({
      packages: { 'node_modules/fees': { version }, ...more },
    }),
  });

  it('changes with a lock file or an installed package', async () => {
    for (const [command, files, changes] of [
      [
        'python3 bank.py',
        BANK,
        [{ 'requirements.txt': 'a==1' }, { 'requirements.txt': 'a==2' }, { 'uv.lock': '' }],
      ],
      ['python3 bank.py', BANK, [venv('.venv', 'babel-2.11'), venv('.venv', 'babel-2.12')]],
      ['../env/bin/python3 bank.py', { ...BANK, ...venv('../env') }, [venv('../env', 'babel-2.12')]],
      ['node dist/bank.js', { 'dist/bank.js': '' }, [npm('1.0.0'), npm('1.0.1'), { 'yarn.lock': '' }]],
    ] as const) {
      expect(new Set(await versions(command, files, changes)).size, command).to.equal(changes.length + 1);
    }
  });

  it('ignores packages that differ between machines, and those of other languages', async () => {
    const python = [venv('.venv', 'babel-2.11', 'pip-23.0'), npm('1.0.0'), { 'Cargo.lock': '' }];
    const files = { ...BANK, ...venv('.venv', 'babel-2.11') };
    expect(new Set(await versions('python3 bank.py', files, python)).size).to.equal(1);
    const node = [npm('1.0.0', { 'node_modules/fsevents': { version: '2.0.0', optional: true } })];
    expect(new Set(await versions('node bank.js', { 'bank.js': '', ...npm('1.0.0') }, node)).size).to.equal(
      1,
    );
  });

  it('is also reported without the dependencies, as release 0.3.0 computed it', async () => {
    const { version } = await find(await directoryWith(BANK), 'python3 bank.py');
    const locked = await find(
      await directoryWith({ ...BANK, 'requirements.txt': 'a==1' }),
      'python3 bank.py',
    );
    expect(locked.dependencies?.version_without).to.equal(version);
  });
});
